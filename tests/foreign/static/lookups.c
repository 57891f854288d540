/* Where a program with glibc inside looks for users and hosts: in files and in the DNS, as musl does. For anything
   else that /etc/nsswitch.conf names it would load a library of the machine, and with it a second glibc:
   with `passwd: files systemd`, as Debian has it, the name of an unknown user is a segmentation fault. */
#include <nss.h>

#if !__GLIBC_PREREQ(2, 36)
#error "this needs glibc 2.36 or later"
#endif

__attribute__((constructor)) static void use_what_is_built_in(void) {
  __nss_configure_lookup("passwd", "files");
  __nss_configure_lookup("group", "files");
  __nss_configure_lookup("initgroups", "files");
  __nss_configure_lookup("hosts", "files dns");
}
