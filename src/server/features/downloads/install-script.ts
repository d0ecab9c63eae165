import type { ProgramFile } from './program-files.ts'

/** Formats the checksums of the downloadable files, in `sha256sum` format. */
export function formatChecksums(files: readonly Pick<ProgramFile, 'name' | 'sha256'>[]): string {
  return files.map(({ sha256, name }) => `${sha256}  ${name}\n`).join('')
}

/** Renders install.sh. No request data is ever interpolated into it. */
export function renderInstallScript(url: string, checksums: string): string {
  return `#!/bin/sh
# Downloads Piko, verifies its SHA-256, and passes the arguments to "piko install agent".
# Without root it only downloads, into the current directory.
# The braces stop the shell from running a partially downloaded script.
{
set -eu
url=${shellQuote(url)}
files=${shellQuote(`\n${checksums}`)}
${SCRIPT_BODY}}
`
}

function shellQuote(text: string): string {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`
}

/**
 * The body of the install script, in POSIX sh. Each download request includes the expected
 * checksum. Behind a load balancer, a node with a different build rejects the request, and a retry
 * may reach the right node.
 */
const SCRIPT_BODY = `
say() { printf 'piko: %s\\n' "$*" >&2; }
fail() { say "$@"; exit 1; }
has() { command -v "$1" >/dev/null 2>&1; }
offer() { printf '%s' "$files" | grep -E "$1" | head -n 1; }

# Download with the same CA and proxy settings that are passed to the agent.
cas='' flag=''
for word in "$@"; do
  case $word in --*=*) flag=\${word%%=*} word=\${word#*=} ;; esac
  case $flag in
    --connect.tls.root-cas) cas=$word ;;
    --connect.proxy-url) export https_proxy="$word" ;;
  esac
  flag=$word
done

os=$(uname -s | tr '[:upper:]' '[:lower:]') arch=$(uname -m)
case $arch in x86_64 | amd64) arch=x64 ;; aarch64) arch=arm64 ;; esac
if ldd --version 2>&1 | grep -q musl; then os=$os-musl; fi
executable=$(offer "_\${os}_$arch(.tar.gz)?$") bundle=$(offer '.cjs$')
node=$(node -p 'const [a, b] = process.versions.node.split(".").map(Number)
  a > 20 || (a === 20 && b >= 19) ? process.execPath : ""' 2>/dev/null </dev/null) || node=''
user=$(id -u)
# A service cannot use a Node.js installation in a home directory.
case $user:$node in 0:/home/* | 0:/root/*) node='' ;; esac
if [ -n "$node" ] && [ -n "$bundle" ]; then
  chosen=$bundle program=piko.cjs
elif [ -n "$executable" ]; then
  chosen=$executable program=piko node=''
else
  fail "$url has no executable for $os $arch. Install Node 20.19 or newer for all users," \\
    "or ask the operator to set downloads.dir."
fi
sum=\${chosen%% *} name=\${chosen##* }

if has sha256sum; then sha256() { sha256sum; }
elif has shasum; then sha256() { shasum -a 256; }
elif has openssl; then sha256() { openssl dgst -sha256 -r; }
else fail 'install sha256sum, shasum or openssl'; fi
if has curl; then
  get() { curl -fsS \${cas:+--cacert "$cas"} --connect-timeout 30 -y 90 -o "$2" "$1"; }
elif has wget && wget --help 2>&1 | grep -q ca-certificate; then
  get() { wget -nv -t 1 -T 90 \${cas:+--ca-certificate "$cas"} -O "$2" "$1"; }
elif has wget; then
  get() { env \${cas:+"SSL_CERT_FILE=$cas"} wget -q -O "$2" "$1"; }
else fail 'install curl or wget'; fi

work=''
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
if [ "$user" != 0 ]; then
  [ ! -e "$program" ] || fail "./$program already exists"
  work=$(mktemp -d ./.piko.XXXXXX)
else
  # Use the first directory that is not mounted with noexec.
  for parent in "\${TMPDIR:-/tmp}" /var/tmp /usr/local/bin; do
    work=$(mktemp -d "$parent/.piko.XXXXXX") || continue
    echo '#!/bin/sh' >"$work/probe" && chmod 700 "$work/probe" && "$work/probe" 2>/dev/null && break
    rm -rf "$work" && work=''
  done
  [ -n "$work" ] || fail 'set TMPDIR to a directory that is not mounted with noexec'
fi

say "downloading $name"
pause=0
until get "$url/piko/v1/download/$name?sha256=$sum" "$work/$name" </dev/null; do
  # These are the wget and curl exit codes for an untrusted certificate.
  case $? in 5 | 60 | 77) fail 'for a private CA, add --connect.tls.root-cas FILE' ;; esac
  [ $pause -lt 10 ] || fail 'download failed. The nodes may be busy or upgrading: try again.'
  sleep $pause
  pause=$((pause + 1))
done
found=$(sha256 <"$work/$name")
[ "\${found%% *}" = "$sum" ] || fail "$name does not have the SHA-256 $sum. Nothing was installed."
case $name in
  *.tar.gz) tar -xzOf "$work/$name" piko >"$work/piko" ;;
  *) mv "$work/$name" "$work/$program" ;;
esac
chmod 755 "$work/$program"
if [ "$os:$program" = darwin:piko ]; then codesign --force --sign - "$work/piko"; fi
\${node:+"$node"} "$work/$program" --version >/dev/null </dev/null ||
  fail "$name does not run here. On Linux, executables need glibc 2.28 and libatomic (libatomic1)."

if [ "$user" = 0 ]; then
  \${node:+"$node"} "$work/$program" install agent --connect.url "$url" "$@" </dev/null
else
  mv "$work/$program" "$program"
  say "saved ./$program and installed nothing. For a service, run:"
  say "sudo ./$program install agent --connect.url $url <the arguments>"
fi
`
