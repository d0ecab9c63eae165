import { execSync } from 'node:child_process'
import { existsSync } from 'node:fs'

/**
 * Builds the package whenever a package manager uses it from source: `npm ci` or `npm pack` in a
 * clone, or an install from a git URL. This script installs the build tools if they are missing, so
 * it must be plain JavaScript with no dependencies.
 */
const { env } = process

/** Overrides the npm config inherited from the outer command, which must not affect the tools. */
const INSTALL_TOOLS = [
  'npm ci --prefix . --global=false --location=project --dry-run=false',
  '--include=dev --include=optional --ignore-scripts',
].join(' ')

const isFromGit = env['_PACOTE_NO_PREPARE_'] !== undefined

/**
 * Whether npm is about to install a link to its temporary clone of a git URL. npm would then delete
 * the clone, leaving a broken link, and still report success.
 */
function linksTemporaryClone() {
  const isGlobal = env['npm_config_global'] === 'true' || env['npm_config_location'] === 'global'
  return isGlobal && isFromGit && env['npm_config_install_links'] !== 'true'
}

/**
 * Whether this is the `npm install` that npm runs in its clone of a git URL. npm packs the clone
 * afterwards, which runs this script again, and one build is enough.
 */
function isBeforePacking() {
  return isFromGit && env['INIT_CWD'] === process.cwd()
}

/** Runs a command with its output on stderr, as `npm pack` prints the tarball name to stdout. */
function run(command) {
  execSync(command, { stdio: ['ignore', process.stderr, process.stderr] })
}

if (linksTemporaryClone()) {
  process.stderr.write(
    'A global install of Piko from a git URL needs --install-links:\n' +
      '  npm install --global --install-links <git URL>\n',
  )
  process.exitCode = 1
} else if (env['npm_config_ignore_scripts'] !== 'true' && !isBeforePacking()) {
  // npm 10 runs this script for `npm pack --ignore-scripts` too.
  if (!existsSync('node_modules/tsx')) run(INSTALL_TOOLS)
  run('npm run --silent build')
}
