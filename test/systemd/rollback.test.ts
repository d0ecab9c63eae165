import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { VERSION } from '#std/version.ts'
import { releases } from '../releases/releases.ts'
import { eventually } from '../support/runner/eventually.ts'
import { bundleCommit } from './programs.ts'
import { Traffic } from './traffic.ts'
import { buildVersion, type Device, DOMAIN, Fleet, NEW_VERSION } from './update-fleet.ts'

/** Returns to the previous program. NEW_VERSION is the bad release, and it rotates the key. */

vi.setConfig({ testTimeout: 600_000 })

const FIXED_VERSION = '9.0.1'
const PROBATION_FILE = '/usr/local/lib/piko/*@app.?/previous/probation.json'
/** Kills the agent, and waits until systemd has started it again. */
const CRASH_ONCE = `pid=$(systemctl show --value -p MainPID piko-agent@app); kill -KILL $pid
  until [ "$(systemctl show --value -p MainPID piko-agent@app)" != $pid ] &&
    systemctl is-active --quiet piko-agent@app; do sleep 0.2; done`

const fleet = new Fleet()
let oldRelease: string

beforeAll(async () => {
  oldRelease = bundleCommit(releases().find(({ version }) => version === '0.6.0').commit)
  await fleet.start()
  await fleet.admin(`piko release sign --key-file update.pem --pin-keys public/next.pub > bad.sig
    piko release publish bad.sig`)
}, 600_000)

afterAll(async () => fleet.stop(), 120_000)

async function expectRotatedKey(device: Device): Promise<void> {
  const { keys } = device.readStatus()
  expect(await device.must('piko key fingerprint next.pub')).toContain(keys.join())
}

describe.concurrent('probation', () => {
  test('a program that keeps crashing is replaced, even if it cannot run at all', async () => {
    const device = await fleet.addDevice('crashing')
    await device.install()
    await device.expectUpdate(NEW_VERSION)
    expect(device.readStatus()).toMatchObject({
      on_probation: true,
      previous: { version: VERSION },
    })
    await device.cutPower()
    await device.boot()
    await device.untilRunning()
    device.setFault('process.exit(1)')
    await device.must(`systemctl kill --signal KILL piko-agent@app
      until grep -q crashed /var/lib/piko-update-app/status.json; do sleep 1; done`)
    expect(await device.expectUpdate(VERSION, 'crashed')).toContain('is skipped')
    expect(await device.must('piko version; ls -R /{etc,run}/systemd/system')).not.toMatch(
      /9\.0|probation|crashes/,
    )
    await expectRotatedKey(device)
    await eventually(async () =>
      expect(await fleet.admin('piko rollout get default')).toContain('in its first hour'),
    )
    await device.must('piko uninstall agent')
  })

  test('restarts, an invalid configuration and crashes after an hour restore nothing', async () => {
    const device = await fleet.addDevice('stable')
    const path = '/etc/app/app.yaml'
    const yaml = `listeners: [{ endpoint_id: app-1, addr: "${fleet.web}" }]\n`
    device.save(path, yaml)
    await device.install(undefined, {
      listener: `--config.path ${path} --connect.token-file token`,
    })
    await device.expectUpdate(NEW_VERSION)
    await device.must(`mv /etc/hosts hosts
      for n in 1 2 3; do systemctl restart piko-agent@app; done
      mv hosts /etc`)
    device.save(path, `${yaml}typo: 1`)
    await device.must(`systemctl restart piko-agent@app || true
      until [ $(systemctl show --value -p NRestarts piko-agent@app) -gt 4 ]; do sleep 1; done`)
    device.save(path, yaml)
    await device.untilRunning()
    await device.must(`${CRASH_ONCE}; systemctl restart piko-agent@app`)
    expect(await device.must('wc -c < /run/piko-agent@app.service.crashes')).toBe('1')

    // Move the update back in time, until only the timer's last seconds are left.
    await device.must(`echo "{\\"started_at_ms\\":$(($(date +%s) - 3580))000,\\"attempt\\":0}" |
      tee ${PROBATION_FILE}`)
    await device.update()
    await device.must(
      'while grep -q probation /var/lib/piko-update-app/status.json; do sleep 1; done',
    )
    for (let count = 0; count < 3; count++) await device.must(CRASH_ONCE)
    await device.expectUpdate(NEW_VERSION)
    await device.must('piko uninstall agent')
  })
})

test('a release is taken back without a failed request, and a later one installs', async () => {
  const names = ['one', 'two', 'three']
  const [old, ...devices] = await Promise.all(
    ['old', ...names].map(async (name) => {
      const device = await fleet.addDevice(name)
      if (name === 'old') device.copy(oldRelease, '/opt/piko')
      await device.install(undefined, { program: 'node /opt/piko' })
      await device.expectUpdate(NEW_VERSION)
      return device
    }),
  )
  const [first] = devices
  await first.install('', { program: 'piko', listener: 'tcp one--ssh 22' })
  for (const name of names)
    await fleet.admin(`piko rule set ${name} --endpoint ${name} --allow public`)
  fleet.server.save('/opt/good.cjs', buildVersion(VERSION))
  const takeBack = async (key: string) =>
    fleet.admin(`piko release sign-rollback --key-file ${key}.pem --from /opt/piko \
      --to /opt/good.cjs > rollback.sig; piko release publish rollback.sig`)

  await takeBack('update')
  await first.expectUpdate(NEW_VERSION)

  const hosts = Object.fromEntries(names.map((name) => [`${name}.${DOMAIN}`, 'web']))
  const traffic = new Traffic(fleet.rootPem, hosts)
  await traffic.untilServed()
  await takeBack('next')
  const result = await traffic.measure(async () =>
    Promise.all(devices.map(async (device) => device.expectUpdate(VERSION))),
  )
  process.stdout.write(`rollback: ${JSON.stringify(result)}\n`)
  expect(result.failures).toEqual([])
  await expectRotatedKey(first)
  expect(await first.must('piko version')).toContain(VERSION)
  expect(await fleet.admin('piko endpoint list')).toContain('one--ssh')
  first.save('/opt/bad', buildVersion(NEW_VERSION))
  await expect(
    first.install('', { program: 'node /opt/bad', listener: 'tcp one--ssh 22' }),
  ).rejects.toThrow('taken back')

  expect(await old.expectUpdate(NEW_VERSION)).toContain('no previous program')
  await eventually(async () =>
    expect(await fleet.admin('piko rollout get default')).toMatch(/\bold\b.*no previous program/),
  )

  await fleet.upgradeNode(FIXED_VERSION)
  const publish = async (key: string) =>
    fleet.admin(`piko release sign --key-file ${key}.pem > fixed.sig
      piko release publish fixed.sig; piko rollout set default --percent 100`)
  await publish('update')
  await first.expectUpdate(VERSION, 'signature')
  await publish('next')
  await Promise.all([old, ...devices].map(async (device) => device.expectUpdate(FIXED_VERSION)))
  expect(old.readStatus().previous).toBeUndefined()
})
