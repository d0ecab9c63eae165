import { expect, test } from 'vitest'
import { startNodeProcess } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { ENDPOINT, startAgent } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'

const KEY = makeSigningKey('HS256')

/** Signs a token that expires in an hour. */
async function sign(sub, ageDays, piko = {}) {
  return signToken(KEY, {
    sub,
    piko,
    iat: secondsFromNow(-ageDays * 86_400),
    exp: secondsFromNow(3_600),
  })
}

test('a node with workers lists long-lived tokens that expire soon, and both doctors warn', async () => {
  const keys = ['proxy', 'upstream', 'admin'].map(
    (port) => `--${port}.auth.hmac-secret-key=${KEY.verifier}`,
  )
  const node = await startNodeProcess('n1', [...keys, '--workers=2'])
  const env = { PIKO_ADMIN_TOKEN: await sign('admin', 365, { admin: 'write' }) }
  const piko = async (line) =>
    (await runPiko(`${line} ${atNode({ addresses: node })}`, { env })).stdout
  expect(await piko('server doctor')).toMatch(/warning +problems +.*admin token .* expires at/)

  const service = await HttpService.start((_request, response) => void response.end())
  const token = `--connect.token=${await sign('pump', 365)}`
  await (await startAgent(node.upstream, service, { flags: [token] })).log.logged('connected')
  for (const [sub, ageDays] of [
    ['cron\u001B', 365],
    ['revoked', 365],
    ['short-lived', 1],
  ]) {
    const headers = { authorization: `Bearer ${await sign(sub, ageDays)}` }
    await expect.poll(async () => (await send(node.proxy, { headers })).status).toBe(200)
  }
  await piko('token revoke --sub revoked')
  const listSubjects = async () => {
    const problems = JSON.parse(await piko('problem list --output json'))
    const expiring = problems.filter(({ code }) => code === 'token-expiring')
    return new Set(expiring.map(({ subject }) => subject))
  }
  await expect
    .poll(listSubjects)
    .toEqual(
      new Set([
        'admin token (sub "admin")',
        'agent token (sub "pump")',
        'client token (sub "cron?")',
      ]),
    )

  const url = `--connect.url=http://127.0.0.1:${node.upstream.port}`
  const { code, stdout } = await runPiko(
    `doctor ${ENDPOINT} 127.0.0.1:${node.admin.port} ${url} ${token}`,
  )
  expect([code, stdout]).toEqual([0, expect.stringMatching(/warning +expiry +the token expires/)])
})
