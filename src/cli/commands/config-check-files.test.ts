import { expect, test } from 'vitest'
import { settingsFile } from '#test/support/piko/piko.ts'
import { TestCa } from '#test/support/tls/certificates.ts'
import { agentConfig } from '#agent/settings.ts'
import { getChildren } from '#io/config/schema/section.ts'
import { forwardConfig } from '#forward/settings.ts'
import { serverConfig } from '#server/settings.ts'
import { run } from '../run.ts'

/** Walks the schemas, so that a new path setting fails here until `config check` opens its file. */

const MISSING = '/no/such/file'
const { cert, key } = new TestCa().issue()

/** Never read by any program. */
const IGNORED = /^(proxy|upstream)\.tls\.client\./

/** The settings that a section needs to be valid, by the section's path. */
const REQUIRED: [RegExp, object][] = [
  [/(^|\.)(tls|client|certs)$/, { cert, key }],
  [
    /issuers$/,
    { issuer: 'https://a', audience: 'a', mappings: [{ claims: { sub: 'a' }, listen: ['a'] }] },
  ],
  [/tenants$/, { id: 'a' }],
  [/^listeners$/, { endpoint_id: 'a', addr: 'https://localhost:3000' }],
  [/^ports$/, { endpoint_id: 'a', addr: '3000' }],
  [/^proxy\.access$/, { endpoint: 'a', allow: ['basic'] }],
  [/^downloads$/, { enabled: true }],
]

const BASES = {
  server: { upstream: { public_url: 'https://piko.example.com' } },
  agent: { listeners: [{ endpoint_id: 'a', addr: '3000' }] },
  forward: { ports: [] },
}

/** Yields each path setting, with a configuration that points it to a missing file. */
function* walkPaths(section, path = []) {
  const required = REQUIRED.find(([pattern]) => pattern.test(path.join('.')))?.[1]
  for (const { name, setting } of getChildren(section)) {
    const { node, of: item } = setting
    const wrap = (value) => ({ ...required, [name]: item === undefined ? value : [value] })
    if (node === 'section' || node === 'items') {
      for (const [leaf, value] of walkPaths(item ?? setting, [...path, name]))
        yield [leaf, wrap(value)]
    } else if ((item ?? setting).type === 'path' && setting.contentOf === undefined) {
      // The loader itself reads the settings that have `contentOf`, at startup and in the check.
      yield [[...path, name].join('.'), wrap(MISSING)]
    }
  }
}

async function check(program, config, { env = {}, flags = [] } = {}) {
  const path = settingsFile(JSON.stringify({ ...BASES[program], ...config }))
  let stderr = ''
  const context = { env, print: () => {}, warn: (text) => void (stderr += text) }
  const code = await run(['config', 'check', program, path, ...flags], context)
  return { code, stderr, messages: stderr.match(/^\S.*/gm)?.join('\n') ?? '' }
}

const SETTINGS = Object.entries({
  server: serverConfig,
  agent: agentConfig,
  forward: forwardConfig,
})
  .flatMap(([program, root]) =>
    Array.from(walkPaths(root), ([name, config]) => [program, name, config]),
  )
  .filter(([, name]) => !IGNORED.test(name))

/** The files that a program is meant to start without. */
const OPTIONAL = new Set(['downloads.dir', 'token_dir', 'ports.token_file'])

test.each(SETTINGS)('config check %s opens %s', async (program, name, config) => {
  const skipped = await check(program, config, { flags: ['--skip-files'] })
  expect(skipped).toMatchObject({ code: 0 })
  expect(skipped.messages).not.toContain(MISSING)
  const { code, messages } = await check(program, config)
  expect(messages).toContain(MISSING)
  expect(code).toBe(OPTIONAL.has(name) ? 0 : 2)
})

const COLLECTOR = { OTEL_EXPORTER_OTLP_ENDPOINT: 'https://collector' }

test.each([
  ['agent', { PIKO_ALLOW_LIMIT_FILE: MISSING }, 2],
  ['agent', { ...COLLECTOR, OTEL_EXPORTER_OTLP_CERTIFICATE: MISSING }, 0],
  ['server', { ...COLLECTOR, OTEL_EXPORTER_OTLP_CERTIFICATE: MISSING }, 0],
])('config check %s opens the file in %j', async (program, env, code) => {
  expect(await check(program, {}, { env })).toMatchObject({
    code,
    messages: expect.stringContaining(MISSING),
  })
})

test("config check forward looks in token_dir for the token of each port's tenant", async () => {
  const ports = [{ addr: '3000', endpoint_id: 'a' }]
  const config = { ports, token_dir: MISSING, connect: { tenant_id: 'acme' } }
  expect((await check('forward', config)).messages).toContain(`${MISSING}/acme.token`)
})
