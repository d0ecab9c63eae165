import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { VERSION } from '#std/version.ts'
import { releases } from '../releases/releases.ts'
import { eventually } from '../support/runner/eventually.ts'
import { bundleCommit } from './programs.ts'
import { Traffic } from './traffic.ts'
import { DOMAIN, Fleet } from './update-fleet.ts'

/** A device that runs the latest release, with that release's units and updater. */

vi.setConfig({ testTimeout: 600_000 })

const LATEST = releases().findLast(({ version }) => version !== VERSION)
const fleet = new Fleet(VERSION)
let latestBundle: string

beforeAll(async () => {
  latestBundle = bundleCommit(LATEST.commit)
  await fleet.start()
}, 600_000)

afterAll(async () => fleet.stop(), 120_000)

test(`a ${LATEST.version} device updates to this build, and the release is taken back`, async () => {
  const device = await fleet.addDevice('pump')
  device.copy(latestBundle, '/opt/piko')
  await device.install(undefined, { program: 'node /opt/piko' })
  expect(await device.untilRunning()).toBe(LATEST.version)
  await fleet.admin('piko rule set pump --endpoint pump --allow public')
  const traffic = new Traffic(fleet.rootPem, { [`pump.${DOMAIN}`]: 'web' })
  await traffic.untilServed()

  const update = await traffic.measure(async () => device.expectUpdate(VERSION))
  expect(update.failures).toEqual([])
  expect(device.readStatus().previous).toMatchObject({ version: LATEST.version })

  fleet.server.copy(latestBundle, '/opt/good.cjs')
  await fleet.admin(`piko release sign-rollback --key-file update.pem --from /opt/piko \
    --to /opt/good.cjs > rollback.sig; piko release publish rollback.sig`)
  const rollback = await traffic.measure(async () => device.expectUpdate(LATEST.version))
  expect(rollback.failures).toEqual([])
  expect(await device.must('piko version')).toContain(LATEST.version)

  // The old updater does not install the release again.
  await device.update()
  expect(await device.untilRunning()).toBe(LATEST.version)
  await eventually(async () =>
    expect(await fleet.admin('piko rollout get default')).toContain('rolled-back'),
  )
})
