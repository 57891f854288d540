#!/usr/bin/env bash
# Creates the files that a new cluster needs: its id, the first administrator's token, two certificate
# authorities, and two certificates for each replica. See docs/operations/security.md. Existing certificates are kept
# and listed with their names and expiry dates. To renew one, delete it and run the same command again.
#
#   deploy/certificates.sh DIRECTORY ID=NAME[,NAME...] ID=NAME[,NAME...] ...
#
# ID is a replica's id. NAME is a host name or address that clients use to reach it, directly or through
# a load balancer. All replicas also share one name, which gRPC's client-side load balancing requires:
# $SHARED_NAME, by default `stint`. Keep the CA keys (ca.key, peer-ca.key) off the replicas.
set -euo pipefail
[ "$#" -ge 2 ] || { sed -n '2,/^set /s/^# \{0,1\}//p' "$0" >&2; exit 2; }
umask 077
mkdir -p "$1"
cd "$1"
shift

[ -f cluster-id ] || od -An -N16 -tx1 /dev/urandom | tr -d ' \n' > cluster-id
cluster=$(cat cluster-id)
# The token may have been moved to a safer place.
[ -f admin.token ] || [ -f admin.token.sha256 ] \
  || printf 'stint_%s\n' "$(head -c 32 /dev/urandom | base64 | tr '+/' '-_' | tr -d '=\n')" > admin.token
# The replicas get only the hash, as `admin_token_hash`.
[ ! -f admin.token ] || tr -d '\n' < admin.token | sha256sum | cut -d ' ' -f 1 > admin.token.sha256

# report STATUS FILE: prints a certificate's status, names and expiry date.
report() {
  local names end
  names=$(openssl x509 -in "$2" -noout -ext subjectAltName 2>/dev/null | sed -n 's/^ *//; 2p' || true)
  end=$(openssl x509 -in "$2" -noout -enddate 2>/dev/null) || { echo "$2: not a valid certificate" >&2; exit 1; }
  echo "$2: $1${names:+ for $names}, valid until ${end#notAfter=}"
  openssl x509 -in "$2" -noout -checkend 0 > /dev/null || echo "$2: expired; delete it and run this script again" >&2
}
key=(-newkey ec -pkeyopt 'ec_paramgen_curve:P-256' -nodes)
authority() {
  [ ! -f "$1.pem" ] || { report exists "$1.pem"; return; }
  openssl req -x509 "${key[@]}" -days 3650 -subj "/CN=stint $1 $cluster" \
    -addext keyUsage=critical,keyCertSign -keyout "$1.key" -out "$1.pem" 2>/dev/null
  report created "$1.pem"
}
# sign AUTHORITY FILE USAGE NAMES
sign() {
  [ ! -f "$2.pem" ] || { report exists "$2.pem"; return; }
  [ -f "$1.key" ] || { echo "$1.key: not found, but it is needed to sign certificates" >&2; exit 1; }
  openssl req -x509 -CA "$1.pem" -CAkey "$1.key" "${key[@]}" -days 365 \
    -subj "/CN=stint" -addext basicConstraints=critical,CA:FALSE -addext "extendedKeyUsage=$3" \
    -addext "subjectAltName=$4" -keyout "$2.key" -out "$2.pem" 2>/dev/null
  report created "$2.pem"
}

authority ca
authority peer-ca
for replica in "$@"; do
  id=${replica%%=*} names=
  [[ $id =~ ^[0-9a-f]{12}$ && $replica = *=?* ]] || { echo "$replica: expected ID=NAME[,NAME...] with an ID of 12 hex digits" >&2; exit 2; }
  for name in $(tr ',' '\n' <<< "${replica#*=},${SHARED_NAME:-stint},ready.stint" | awk '!seen[$0]++'); do
    # An IP address has only digits and dots, or contains a colon.
    if [[ $name =~ ^[0-9.]+$ || $name = *:* ]]; then names+=",IP:$name"; else names+=",DNS:$name"; fi
  done
  mkdir -p "$id"
  sign ca "$id/client" serverAuth "${names#,}"
  sign peer-ca "$id/peer" serverAuth,clientAuth "DNS:$id.$cluster.stint"
  cp ca.pem peer-ca.pem "$id/"
  chmod 0644 ca.pem "$id"/{ca,peer-ca,client,peer}.pem
done
