import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, onTestFailed, onTestFinished, test } from 'vitest'
import { VERSION } from '#std/version.ts'
import { APPLY, LAYOUTS_PAGE, readInstructions } from '../guides/layout-steps.ts'
import { OperatorShell } from '../procedures/operator-shell.ts'
import {
  expectNodes,
  followProcedures,
  PREVIOUS,
  PROCEDURES_TIMEOUT,
} from '../procedures/procedures.ts'
import { DOMAIN, HOST_NAMES, startCaWithZone } from '../procedures/zone.ts'
import { BUNDLE } from '../support/piko/running-program.ts'
import type { Pebble } from '../support/tls/pebble.ts'
import { SUDO_PIKO } from './commands.ts'
import { HOME, Host, makeNetwork, NODE_ADDRESS, USER } from './host.ts'
import { bundleCommit } from './programs.ts'

/** A normal user with sudo follows the manual's procedures, with Node and Piko from nvm. */

const BACKUP_PAGE = 'docs/manage/backup.md'
const PIKO = `${HOME}/.nvm/versions/node/${process.version}/bin/piko`

/** Boots a machine with a version of Piko. `number` is the last part of its address. */
async function bootMachine(pebble: Pebble, bundle: string, number?: number) {
  const name = `node-${number ?? 1}`
  const host = await Host.create(name, number)
  host.save(`${HOME}/pebble.pem`, readFileSync(pebble.directoryCa, 'utf8'))
  host.copy(bundle, PIKO)
  host.installNode('home')
  host.save('/etc/hosts', `127.0.0.1 localhost ${name}\n${NODE_ADDRESS} ${HOST_NAMES.join(' ')}\n`)
  host.save('/usr/local/share/ca-certificates/pebble.crt', pebble.rootPem)
  await host.boot()
  let log = ''
  onTestFailed(() => void process.stderr.write(`${log}\n`))
  onTestFinished(async () => {
    log = await host.must('journalctl --unit piko-server --lines 30 --output cat')
    await host.powerOff()
  })
  await host.must('update-ca-certificates')
  return { host, shell: new OperatorShell('vm', join(host.root, HOME), () => host.enter(USER)) }
}

/** Grows the installation to three nodes, as high-availability.md says. */
async function addNodes(first: OperatorShell, pebble: Pebble): Promise<void> {
  first.replacements.push(
    ['10.0.0.', '198.18.0.'],
    ['admin-public.pem', 'admin-public.pem previous.secrets state-url'],
  )
  await first.paste('docs/manage/high-availability.md#prepare-the-first-node')
  const steps = readInstructions('docs/manage/high-availability.md#start-the-new-nodes', 'vm')
  for (const number of [2, 3]) {
    const { shell } = await bootMachine(pebble, BUNDLE, number)
    execFileSync('cp', ['-p', join(first.folder, 'piko/node.tar'), shell.folder])
    for (const step of steps.slice(0, -1)) await shell.perform(step)
  }
  await expectNodes(first, 3)
}

test.each(['root', USER])(
  '%s restores a backup on a machine with other account numbers',
  PROCEDURES_TIMEOUT,
  async (user) => {
    makeNetwork()
    const pebble = await startCaWithZone(NODE_ADDRESS)
    const { host } = await bootMachine(pebble, BUNDLE)
    const folder = join(host.root, user === USER ? HOME : '/root')
    const shell = new OperatorShell('vm', folder, () => host.enter(user))
    const ca = `--acme.directory ${pebble.directory} --acme.root-cas ${HOME}/pebble.pem`
    await shell.run(`PATH=${dirname(PIKO)}:$PATH
      piko init --domain ${DOMAIN} --email ops@piko.test ${ca}`)
    for (const section of [APPLY, `${LAYOUTS_PAGE}#log-in`, `${BACKUP_PAGE}#create-a-backup`])
      await shell.paste(section)

    // Another account now has the service's group ID, and shares the operator's primary group.
    const gid = await shell.run('id --group piko-server')
    await shell.run(`${SUDO_PIKO} uninstall server; sudo rm -r piko`)
    await host.must(`! id piko-server || userdel piko-server
      groupadd --gid ${gid} other; useradd --gid other --groups users other
      usermod --gid users ${USER}`)

    await shell.paste(`${BACKUP_PAGE}#restore-a-backup`)
    await expectNodes(shell, 1)
    const read = shell.run('cd piko; sudo --user other cat cluster.secret')
    await expect(read).rejects.toThrow('cluster.secret: Permission denied')
  },
)

test("the manual's procedures work as printed on a VM", PROCEDURES_TIMEOUT, async () => {
  makeNetwork()
  const bundles = { [PREVIOUS.version]: bundleCommit(PREVIOUS.commit), [VERSION]: BUNDLE }
  const pebble = await startCaWithZone(NODE_ADDRESS)
  const { host, shell } = await bootMachine(pebble, bundles[PREVIOUS.version])
  const ca = `--acme.directory ${pebble.directory} --acme.root-cas pebble.pem`
  await shell.run(`piko init --domain ${DOMAIN} --email ops@piko.test ${ca}
    ${SUDO_PIKO} install server --config.path piko/server.yaml`)

  await followProcedures({
    shell,
    pebble,
    nodeCount: 1,
    testAddress: NODE_ADDRESS,
    obtain: async (version) => host.copy(bundles[version], PIKO),
    destroy: async () => void (await shell.run(`${SUDO_PIKO} uninstall server; sudo rm -r piko`)),
  })
  await addNodes(shell, pebble)
  expect(await shell.run('piko problem list --json')).toBe('[]')
})
