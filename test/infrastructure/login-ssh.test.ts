import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { startCliLogin } from '../support/auth/cli-login.ts'
import { eventually } from '../support/runner/eventually.ts'
import { startTcpAgent } from '../support/piko/piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { getSshFlags, startSshd, whyNoSshd } from '../support/servers/sshd.ts'

skipTestsIf(whyNoSshd())

const CONNECTION_COUNT = Number(process.env['PIKO_TEST_SSH_CONNECTIONS'] ?? 5)

test('parallel ssh connections share one refresh of an expiring login', async () => {
  const [user, sshd] = await Promise.all([startCliLogin(), startSshd()])
  await user.logIn()
  await startTcpAgent(user.node.addresses.upstream, sshd, {
    endpointId: 'alice--22',
    flags: [`--connect.token=${user.readLogin().token}`],
  })
  await user.node.log.logged('upstream connected')
  await user.expireTokenIn(2)
  const { refreshToken, expiresAtMs } = user.readLogin().oidc
  await eventually(() => expect(Date.now()).toBeGreaterThan(expiresAtMs))

  const requestCount = user.countTokenRequests()
  // This key exchange needs less CPU than the default.
  const flags = [...getSshFlags(sshd, 'forward %h --stdio'), '-oKexAlgorithms=curve25519-sha256']
  const env = { ...process.env, ...user.env }
  const ssh = async () => promisify(execFile)('ssh', [...flags, 'alice--22', 'echo hi'], { env })
  const ends = await Promise.all(Array.from({ length: CONNECTION_COUNT }, ssh))
  expect(ends.map(({ stdout }) => stdout).join('')).toBe('hi\n'.repeat(CONNECTION_COUNT))
  expect(user.countTokenRequests()).toBe(requestCount + 1)
  expect(user.readLogin().oidc.refreshToken).not.toBe(refreshToken)
})
