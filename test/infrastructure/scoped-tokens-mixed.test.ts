import { expect, test } from 'vitest'
import { buildScopedAdminClaim } from '#io/auth/tokens/admin-scopes.ts'
import { releases } from '../releases/releases.ts'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'
import { tryAccess } from '../support/auth/try-access.ts'
import { startNodeProcess } from '../support/piko/cluster.ts'
import { buildRelease, whyNoPreviousRelease } from '../support/piko/previous-release.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

skipTestsIf(whyNoPreviousRelease())

const key = makeSigningKey('HS256')
const WITHOUT_SCOPES = new Set(['0.1.0', '0.2.0', '0.3.0', '0.4.0', '0.5.0'])

test.each(releases().filter(({ version }) => WITHOUT_SCOPES.has(version)))(
  '$version rejects a scoped admin token on every port',
  async ({ commit }) => {
    const build = await buildRelease(commit)
    const flags = ['proxy', 'upstream', 'admin'].map(
      (port) => `--${port}.auth.hmac-secret-key=${key.verifier}`,
    )
    const node = await startNodeProcess('old', flags, build.program)
    const statusesFor = async (piko) => {
      const fields = {
        authorization: `Bearer ${await signToken(key, { piko })}`,
        'x-piko-endpoint': 'shop',
      }
      const results = await Promise.all([
        tryAccess(node.proxy, { fields }),
        tryAccess(node.upstream, { fields, path: '/piko/v1/upstream/other', upgrade: true }),
        tryAccess(node.admin, { fields, path: '/status/cluster/nodes' }),
      ])
      return results.map(({ status }) => status)
    }
    expect(await statusesFor({ endpoints: ['shop', 'other'], admin: 'read' })).toEqual([
      502, 101, 200,
    ])
    for (const tenantId of [undefined, 'acme']) {
      const claim = buildScopedAdminClaim({ adminScopes: ['node:read'], tenantId })
      expect(await statusesFor(claim)).toEqual([401, 401, 401])
    }
  },
)
