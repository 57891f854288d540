# The host and the crontabs on which cron and stint are compared. Source it only on a disposable system: its
# functions change /etc, /usr/bin, /home and /srv.

# The number of entries that cron runs, and of the files that their probes write.
# shellcheck disable=SC2034 # read by the scripts that source this
jobs=37 probes=34

# Creates two users, one of them without a home, and the programs that the entries run.
prepare_host() {
  ln -sfn /usr/share/zoneinfo/Asia/Kolkata /etc/localtime
  echo Asia/Kolkata > /etc/timezone
  printf '%s\n' 'SITE="hall 2"' 'PATH=/not/used' > /etc/environment
  echo 'LANG=C.UTF-8' > /etc/default/locale
  groupadd -f crontab
  groupadd cron-test
  useradd --no-log-init --create-home --shell /bin/bash --groups cron-test cron-kim
  useradd --no-log-init --home-dir /no/such/home --shell /usr/sbin/nologin cron-lee
  install -d -m 1777 /srv/out
  install -d -o cron-kim /home/cron-kim/{bin,old}
  touch /home/cron-kim/old/{a,b}.tmp
  ln -s /usr/bin/probe /home/cron-kim/bin/nightly

  # probe NAME ARGUMENT...: records how it was started.
  cat > /usr/bin/probe <<'END'
#!/bin/sh
exec >> "/srv/out/$1"
id
pwd -P
umask
. /run/window
now=$(date +%s)
[ "$now" -ge "$from" ] && [ "$now" -lt "$to" ] && echo 'on time' || echo "at $now, in process $$"
printf '[%s]\n' "$@"
tr '\0' '\n' < /proc/$$/environ | grep -vE "^($ignored)=" | sort
od -c
END
  printf '#!/bin/sh\n(setsid sh -c "sleep 3; probe detached" > /dev/null 2>&1 &)\n' > /usr/bin/detach
  printf '#!/bin/sh\nexec probe other-shell "$@"\n' > /usr/bin/other-shell
  chmod 755 /usr/bin/{probe,detach,other-shell}
  sleep 600 &
  echo $! > /run/app.pid
}

# Sets `start`, `minute` and `hour` to a full minute at least LEAD seconds away. A probe is on time for WINDOW seconds
# from then, and leaves out the variables that match IGNORED: LEAD WINDOW IGNORED
schedule() {
  start=$((($(date +%s) + $1 + 60) / 60 * 60))
  minute=$(date -d "@$start" +%-M)
  hour=$(date -d "@$start" +%-H)
  echo "from=$start to=$((start + $2)) ignored='STINT_[A-Z_]*|$3'" > /run/window
}

# Writes a crontab in which NOW stands for the scheduled minute: FILE
table() { sed "s/^NOW/$minute $hour * * */; s/^MINUTE/$minute/" > "$1"; }

write_crontabs() {
  table /var/spool/cron/crontabs/cron-kim <<'END'
NOW probe plain
NOW bin/nightly relative-program
NOW probe glob old/*
NOW probe words 'a b' "c  d" e\ f '' {g,h} {param:x} {secret:x}
NOW probe expansions ~ $HOME $LOGNAME "$SHELL" $(pwd) `id -un`
NOW probe percent $(date +\%Y) '100\%'
NOW probe backslashes 'a\\b' 'c\d' "e\\\\f"
NOW probe input%one%two \% $HOME 'three' \\ \n
NOW probe input-newline%END%
NOW probe input-empty%
NOW true | cat; probe input-comment # a comment%text
NOW echo piped | probe pipe
NOW false; probe list > /dev/null 2>&1
NOW echo text > relative-file; mkdir relative-directory
NOW sort --output=sorted.csv /etc/shells
NOW mkdir -p tree/a && touch tree/a/x.old tree/keep && find . -name '*.old' -delete
NOW cd bin && probe directory
NOW A=1 probe prefix
NOW (sleep 3; probe background) > /dev/null 2>&1 &
NOW detach
NOW test -d "/proc/$(cat /run/app.pid)"; probe processes $? "$(cat "/proc/$(cat /run/app.pid)/comm")"
NOW flock -n own.lock sh -c 'flock -n own.lock true; probe lock $?'
NOW timeout 5m probe timeout
NOW if [ -x /usr/bin/probe ]; then probe condition; fi
MINUTE * * * 0-7 probe every-weekday
MINUTE * 1-31 * 5-1 probe either-day
MINUTE 23-0,23-1 * * * probe never
QUOTED = " a b "
DOLLAR=$HOME/x # not a comment
SECRET={secret:x}
MAILTO=""
NOW probe variables
PATH=/home/cron-kim/bin:/usr/bin
QUOTED=again
NOW nightly path
LOGNAME=other
CRON_TZ=America/New_York
NOW probe ignored-settings
SHELL=/bin/bash
NOW probe bash {a,b} > /dev/null; true
HOME=/srv/out
NOW probe home; true
SHELL=/usr/bin/other-shell
NOW one 'two'
END
  chown cron-kim:crontab /var/spool/cron/crontabs/cron-kim
  chmod 600 /var/spool/cron/crontabs/cron-kim
  table /etc/crontab <<'END'
PATH=/usr/sbin:/usr/bin
NOW root probe root
NOW	cron-kim	probe system-user
NOW cron-lee probe no-home
END
  table /etc/cron.d/first <<< 'NOW root flock /srv/out/shared.lock probe first-file'
  table /etc/cron.d/second <<< 'NOW root flock /srv/out/shared.lock probe second-file'
  table /etc/cron.d/first~ <<< 'NOW root probe backup-file'
  table /etc/cron.d/with.dot <<< 'NOW root probe dotted-file'
}

# Prints the number of probes that have finished writing: DIRECTORY
recorded() { grep -lE '^0000[0-9]{3}$' "$1"/* | wc -l; }

# Compares two directories by names, owners, modes and contents: EXPECTED ACTUAL
compare() {
  diff -u <(cd "$1" && find . -printf '%p %y %u:%g %m\n' | sort) <(cd "$2" && find . -printf '%p %y %u:%g %m\n' | sort)
  diff -ru "$1" "$2"
}
