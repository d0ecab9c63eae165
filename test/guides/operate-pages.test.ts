import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { parse } from 'yaml'
import { shellQuote } from '#std/shell-quote.ts'
import { WAIT_TIMEOUT_MS } from '../support/runner/eventually.ts'
import { whyNoNamespaces } from '../support/network/network-namespaces.ts'
import { PEBBLE_SKIP_REASON } from '../support/tls/pebble.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { type Instruction, mergeYaml, readInstructions } from './layout-steps.ts'
import {
  ADDED_SETTINGS,
  type Block,
  blocksOf,
  pagesUnder,
  type Step,
  stepsOfBlock,
} from './page-steps.ts'
import { DOMAIN, publicMachine } from './public-machine.ts'
import type { ReaderShell } from './reader-shell.ts'

/**
 * Follows the setup pages to build a three-node cluster, then runs each page under "Deploy" and
 * "Manage" on the first node. New pages and code blocks are run too, unless a table below lists
 * them.
 */

skipTestsIf(whyNoNamespaces() ?? PEBBLE_SKIP_REASON)

const SETUP_PAGES = ['deploy/production-server.md', 'manage/high-availability.md']

/** The commands that need another kind of host, and the pages that are about that host alone. */
const LEFT_TO = {
  'make test-systemd': {
    commands: /^(sudo (env \S+ )?)?(systemctl|journalctl|piko (un)?install) /,
    pages: ['deploy/systemd.md'],
  },
  'make test-kubernetes': {
    commands: /^(kubectl|helm) /,
    pages: ['deploy/kubernetes.md', 'manage/kubernetes.md'],
  },
  'make test-deploy': { commands: /^docker /, pages: ['deploy/docker.md', 'deploy/compose.md'] },
}

/** All three of these paste it, with a DNS zone that delegates to the nodes. */
const WILDCARD_PAGE = 'manage/wildcard-certificate.md'

/** The other blocks that nothing here pastes or checks, by their first words. */
const NOT_PASTED = [
  'manage/load-balancers.md: worker_processes', // test/infrastructure runs both
  'manage/load-balancers.md: global',
  'manage/load-balancers.md: #', // test/deploy compares it with the chart's routes
  'deploy/macos-and-windows.md: sudo', // other operating systems
  'deploy/macos-and-windows.md: schtasks',
  'manage/configure.md: server.yaml:2:3:', // output
  'manage/identity-providers.md: {', // the campaign "keycloak" imports both
  'manage/identity-providers.md: {',
  'manage/cli-login-providers.md: {', // the long-running test "cli-login" uses both
  'manage/cli-login-providers.md: {',
  'manage/error-pages.md: <!doctype', // a template
  'manage/agent-updates.md: piko', // test/systemd takes a release back
  'manage/backup.md: pg_dump', // test/infrastructure restores dumps
  'manage/sizing.md: memory', // formulas
  'manage/sizing.md: relayed',
  'manage/slow-networks.md: sysctl', // it would load a module into the kernel
  'manage/cli.md: Host', // an ssh configuration
  'manage/api.md: {', // output
  'manage/api.md: {',
  'manage/resumable-connections.md: client', // a diagram
]

const OTHER_HOSTS = Object.values(LEFT_TO)
/** The layouts come first, because that page logs in and exports what the other pages use. */
const IN_ORDER = new Set(['manage/layouts.md', ...pagesUnder('Deploy'), ...pagesUnder('Manage')])
/** This page invalidates the tokens that the others use. */
const LAST_PAGE = 'manage/rotate-keys.md'
const PAGES = [...[...IN_ORDER].filter((page) => page !== LAST_PAGE), LAST_PAGE].filter(
  (page) =>
    ![...SETUP_PAGES, WILDCARD_PAGE, ...OTHER_HOSTS.flatMap(({ pages }) => pages)].includes(page),
)

function blocksIn(page: string): Block[] {
  return blocksOf(readFileSync(join('docs', page), 'utf8'))
}

function isSettings({ text }: Block): boolean {
  return text.startsWith(`# piko server\n${ADDED_SETTINGS}\n`)
}

async function saveSettings(shell: ReaderShell, text: string, name: string): Promise<void> {
  shell.save(name, mergeYaml(await shell.until('cat piko/server.yaml'), parse(text)))
}

/** Returns a command that runs `line` on a machine. The shell itself is on the first one. */
function onMachine(host: number, line: string): string {
  const script = shellQuote(`cd "$0" && ${line}`)
  return host === 1 ? line : `nsenter -t $machine_${host} -n -m bash -c ${script} "$PWD"`
}

/** Starts the node on a machine, after stopping the one that runs there. */
async function restartNode(shell: ReaderShell, host: number, command: string): Promise<void> {
  const pid = `$node_${host}`
  await shell.run(`[ -z "${pid}" ] || { kill ${pid}; wait ${pid}; }`)
  // No load balancer has to notice the shutdown.
  await shell.begin(onMachine(host, `${host === 1 ? '' : 'exec '}${command} --shutdown.delay=0`))
  await shell.run(`node_${host}=$!`)
}

/** Adds a machine with a network and a working directory of its own. */
async function addMachine(shell: ReaderShell, host: number): Promise<void> {
  const home = `$HOME/machine-${host}`
  await shell.until(`mkdir ${home} && cp root.pem piko/node.tar ${home}`)
  const setUp = `mount --bind ${home} $PWD && echo ready && exec sleep infinity`
  const printed = await shell.begin(`unshare --net --mount sh -c "${setUp}"`)
  const pid = (await shell.until(`machine_${host}=$!; echo $!`)).trim()
  await vi.waitUntil(() => printed().includes('ready'), WAIT_TIMEOUT_MS)
  await shell.until(`ip link add to-${host} up master lan type veth peer name eth0 netns ${pid}`)
  const address = `ip address add 10.0.0.${host}/24 dev eth0`
  await shell.until(onMachine(host, `${address} && ip link set eth0 up && ip link set lo up`))
}

/** These machines have no systemd, so the programs that it would run are jobs of the shell. */
function withoutSystemd(command: string): string | undefined {
  const ofServer = /^sudo env \S+ piko install (server .*)/.exec(command)?.[1]
  if (ofServer !== undefined) return `piko ${ofServer}`
  const [, key, name, port] =
    /install\.sh .* --join-key-file (\S+) http (\S+) (\d+)$/.exec(command) ?? []
  const connect = `--connect.url https://${DOMAIN} --connect.join-key-file ${key}`
  return (
    key && `piko agent http ${name} ${port} ${connect} --connect.name ${name} --state-dir agent`
  )
}

async function pasteOnOthers(shell: ReaderShell, block: Block): Promise<void> {
  for (const host of [2, 3]) {
    await addMachine(shell, host)
    await pasteOnMachine(shell, host, block)
  }
}

async function pasteOnMachine(shell: ReaderShell, host: number, block: Block): Promise<void> {
  for (const { command } of stepsOfBlock(block).filter((each) => each.kind === 'run')) {
    const job = withoutSystemd(command)
    await (job === undefined
      ? shell.until(onMachine(host, command))
      : restartNode(shell, host, job))
  }
}

/** Copies a file of the first machine to the same path on the others. */
async function copyToOthers(shell: ReaderShell, path: string): Promise<void> {
  for (const host of [2, 3]) await shell.until(`cp -r --parents ${path} $HOME/machine-${host}`)
}

/** Follows rotate-keys.md, which changes all three nodes. */
async function pasteRotationStep(shell: ReaderShell, step: Instruction): Promise<void> {
  if (step.kind === 'merge') {
    await saveSettings(shell, step.text, 'piko/server.yaml')
    await copyToOthers(shell, 'piko/server.yaml')
  } else if (step.kind === 'follow') {
    for (const host of [1, 2, 3]) {
      await restartNode(shell, host, 'piko server --config.path piko/server.yaml')
      // The installer waits for this.
      await shell.until(onMachine(host, 'curl -fsS http://localhost:8002/ready'))
    }
  } else if (step.kind === 'run' && /\$CONFIG|^store_secrets/.test(step.command)) {
    await copyToOthers(shell, 'rotation')
    for (const host of [2, 3, 1]) await shell.until(onMachine(host, step.command))
  } else await pasteStep(shell, step)
}

async function pasteOnFirst(shell: ReaderShell, step: Step, pebble: string): Promise<void> {
  if (step.kind === 'save') return shell.paste(step)
  const job = withoutSystemd(step.command)
  if (job === undefined) {
    return shell.paste({ ...step, command: step.command.replace(/^piko init .*/, `$& ${pebble}`) })
  }
  await (job.startsWith('piko server') ? restartNode(shell, 1, job) : shell.begin(job))
}

async function pasteSetupPages(shell: ReaderShell, pebble: string): Promise<void> {
  for (const block of SETUP_PAGES.flatMap(blocksIn)) {
    if (isSettings(block)) await saveSettings(shell, block.text, 'piko/server.yaml')
    else if (block.above.endsWith('On each new machine, run:')) await pasteOnOthers(shell, block)
    else for (const step of stepsOfBlock(block)) await pasteOnFirst(shell, step, pebble)
  }
}

/** Settings are only validated, so that the pages do not change each other's cluster. */
async function pasteStep(shell: ReaderShell, step: Instruction): Promise<void> {
  if (step.kind === 'follow') return
  if (step.kind === 'merge') {
    await saveSettings(shell, step.text, 'changed.yaml')
    return void (await shell.until('piko config check changed.yaml'))
  }
  if (step.kind === 'save') return shell.paste(step)
  if (OTHER_HOSTS.some(({ commands }) => commands.test(step.command))) return
  // Thousands of tunnels belong in the long-running tests.
  if (step.command.startsWith('piko cluster bench'))
    return shell.paste({ ...step, command: step.command.replace('5000', '20') })
  if (!/^piko (agent|forward) /.test(step.command)) return shell.paste(step)
  const works = step.command.startsWith('piko agent') ? 'connected' : 'forwarding'
  await shell.paste({ ...step, command: `${step.command} &`, shown: `…"msg":"${works}"…` })
  await shell.run('kill $!; wait $!')
}

async function pastePage(shell: ReaderShell, page: string): Promise<void> {
  // The other machines' shells need the page's variables and functions.
  if (page === LAST_PAGE) await shell.run('set -a; export CONFIG')
  const paste = page === LAST_PAGE ? pasteRotationStep : pasteStep
  for (const step of readInstructions(join('docs', page), 'vm')) await paste(shell, step)
}

test('every code block under "Deploy" and "Manage" is either run or listed as an exception', () => {
  expect(PAGES).toContain('manage/hardening.md')
  const leftOut = PAGES.flatMap((page) =>
    blocksIn(page)
      .filter((block) => !/^# Add to /m.test(block.text) && stepsOfBlock(block).length === 0)
      .map(({ text }) => `${page}: ${text.split(/\s/)[0]}`),
  )
  expect(leftOut.toSorted()).toEqual(NOT_PASTED.toSorted())
  for (const { commands, pages } of OTHER_HOSTS) {
    for (const page of pages) {
      const lines = blocksIn(page).flatMap(({ text }) => text.split('\n'))
      expect(lines).toContainEqual(expect.stringMatching(commands))
    }
  }
})

test('following the setup pages yields a healthy cluster, on which the commands under "Deploy" and "Manage" work', async () => {
  const { shell, pebble } = await publicMachine()
  await pasteSetupPages(shell, pebble)
  expect(await shell.until('piko server doctor')).not.toMatch(/^(warning|error|skipped) /m)

  const nodes = 'piko node list -o json'
  const other = `$(${nodes} | jq -r '.[] | select(.proxy_addr == "10.0.0.2:443") | .id')`
  const forwarded = await shell.run(`piko status cluster node local --forward ${other}`)
  expect(forwarded).toEqual({ code: 1, output: expect.stringContaining('leads to another node') })

  const failures: string[] = []
  for (const page of PAGES) {
    await pastePage(shell, page).catch((error) => failures.push(`${page}: ${error.message}`))
  }
  expect(failures).toEqual([])
}, 600_000)
