import { describe, expect, test } from 'vitest'
import { loadAllCommands } from '#cli/commands.ts'
import { toResolvedYaml } from '#io/config/describe/resolved-yaml.ts'
import { ConfigError } from '#io/config/diagnostics/diagnostic.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { getChildren, section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import { readParameters } from '#server/admin/api/api.ts'
import { ApiError } from '#server/admin/api/api-error.ts'
import { validateValue } from '#server/admin/api/validate-value.ts'
import { OPERATIONS } from '#server/node/features.ts'
import { serverConfig } from '#server/settings.ts'
import { runPiko } from '../support/piko/run-piko.ts'

/** Every setting and flag of every command, once, under its first name. */
const SETTINGS = new Map()
const COMMANDS = await loadAllCommands()
for (const { words, sections } of COMMANDS) {
  for (const root of sections) collect(root, `${words.join(' ')}: `)
}

function collect(parent, prefix) {
  for (const { name, setting } of getChildren(parent)) {
    if (!SETTINGS.has(setting)) SETTINGS.set(setting, prefix + name)
    if (setting.node === 'section') collect(setting, `${prefix}${name}.`)
    if (setting.node === 'items') collect(setting.of, `${prefix}${name}.`)
  }
}

const KINDS_WITHOUT_EMPTY = new Set(['integer', 'number', 'duration', 'bytes', 'boolean', 'choice'])

/** Reads a configuration; `refused` has the messages. */
function read(root, { yaml, argv = [], env = {} }) {
  const file = yaml === undefined ? {} : { file: 'a.yaml', content: { text: `${yaml}\n` } }
  try {
    return { config: loadConfig(root, { ...file, argv, env, expandEnv: true, files: 'skip' }) }
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    return { refused: error.problems.map((problem) => problem.text).join('; ') }
  }
}

/** Gives a setting alone, as `it`, a value of the file. Its neighbours' checks stay out. */
function given(setting, value) {
  return read(section({ it: setting }), { yaml: `it: ${value}`, env: { BLANK: ' ' } })
}

function flagged(setting, value) {
  return read(section({ it: setting }), { argv: [`--it=${value}`] })
}

function isText(setting) {
  return setting.node === 'field' && !KINDS_WITHOUT_EMPTY.has(setting.type)
}

/** The ways in which a file is empty by accident, and on purpose. */
function formsOf(setting) {
  if (setting.node === 'section') return { accidents: [''], stated: ['{}', 'null'] }
  if (setting.node === 'items') return { accidents: [''], stated: ['[]', 'null'] }
  const accidents = ['', '${UNSET}', '"${UNSET}"', '${UNSET:-}', '${BLANK}', '" "', '|\n']
  if (setting.node === 'field') {
    const hasEmptyText = 'value' in setting.parse('', 'it')
    return { accidents, stated: ['null', '${UNSET:}', ...(hasEmptyText ? ['""'] : [])] }
  }
  const members = ['","', '[null]', '["${UNSET}"]', '["${UNSET:}"]', '[" "]', '\n  -']
  const pairs = ['{a: }', '{a: []}', '{a: "${UNSET}"}', '[{}]', '[[]]']
  return {
    accidents: [...accidents, ...members, ...(setting.isPairs ? pairs : [])],
    stated: ['[]', 'null', '${UNSET:}', ...(setting.isPairs ? ['{}'] : ['""'])],
  }
}

function declared(ifEmpty) {
  return [...SETTINGS].filter(([{ options }]) => options.ifEmpty === ifEmpty)
}

/** The forms that are accepted, as `name: form`. */
function accepted(settings, formsFor, give = given) {
  return settings.flatMap(([setting, name]) =>
    formsFor(setting)
      .filter((form) => give(setting, form).refused === undefined)
      .map((form) => `${name}: ${form}`),
  )
}

describe('settings and flags', () => {
  test('every optional string and list setting declares how an empty value is treated', () => {
    const silent = [...SETTINGS].filter(([setting]) => {
      const { ifEmpty, required } = setting.options
      const canBeEmpty = isText(setting) || setting.node === 'list' || setting.node === 'items'
      return canBeEmpty && ifEmpty === undefined && required !== true
    })
    expect(silent.map(([, name]) => name)).toEqual([])
    expect(SETTINGS.size).toBeGreaterThan(400)
  })

  test('a security-relevant setting rejects values that look accidentally empty', () => {
    const guarded = [...declared('deliberate'), ...declared('refused')]
    expect(accepted(guarded, (setting) => formsOf(setting).accidents)).toEqual([])
    const withFlags = guarded.filter(([{ node }]) => node === 'field' || node === 'list')
    expect(accepted(withFlags, () => ['', ' ', ',', ' , '], flagged)).toEqual([])
  })

  test('a config file may set an explicitly empty value, unless the setting forbids it', () => {
    expect(accepted(declared('refused'), (setting) => formsOf(setting).stated)).toEqual([])
    for (const [setting, name] of declared('deliberate')) {
      const { config } = read(section({ it: setting }), {})
      for (const form of formsOf(setting).stated) {
        expect(given(setting, form), `${name}: ${form}`).toEqual({ config })
      }
    }
  })

  test('a setting that is safe to leave empty accepts an empty value and uses its default', () => {
    for (const [setting, name] of declared('harmless')) {
      if (setting.options.required === true) continue
      const { config } = read(section({ it: setting }), {})
      expect([name, given(setting, '')]).toEqual([name, { config }])
      if (setting.node === 'items') continue
      const field = setting.node === 'list' ? setting.of : setting
      const isGuarded = field.secret || field.file || field.options.ifEmpty === 'refused'
      const unset = given(setting, isGuarded ? '${UNSET:}' : '${UNSET}')
      expect([name, unset]).toEqual([name, { config }])
      if (setting.node !== 'list') continue
      expect([name, given(setting, '[]')]).toEqual([name, { config: { it: [] } }])
    }
  })

  test('required, numeric, boolean and enum settings reject an empty string', () => {
    const never = [...SETTINGS].filter(
      ([setting]) => setting.options.required || (setting.node === 'field' && !isText(setting)),
    )
    expect(accepted(never, () => ['""'])).toEqual([])
    expect(accepted(never, () => [''], flagged)).toEqual([])
  })

  test('an empty environment variable counts as unset, but is an error for a security-relevant setting', () => {
    const ofVariables = [...SETTINGS.keys()].filter(({ options }) => options.variable)
    expect(ofVariables).not.toEqual([])
    const guarded = text({ help: '', variable: 'A', ifEmpty: 'deliberate' })
    for (const setting of [...ofVariables, guarded]) {
      const { variable, ifEmpty = 'harmless' } = setting.options
      const root = section({ it: setting })
      const refusal = { refused: `${variable} is empty; provide a value, or unset it` }
      const expected = ifEmpty === 'harmless' ? read(root, {}) : refusal
      expect(read(root, { env: { [variable]: '' } })).toEqual(expected)
    }
  })

  test.each([
    ['rule set a', 'endpoint tenant path claims networks rate scopes'],
    ['token revoke', 'tenant expires-at'],
    ['endpoint block a', 'tenant'],
    ['endpoint unblock a', 'tenant'],
    ['device revoke a', 'tenant'],
    ['service delete a', 'tenant'],
    ['join-key create', 'listen tenant'],
    ['token create', 'sub endpoints listen connect targets tenant'],
    ['token inspect a', 'key key-file'],
    ['endpoint list', 'config.path'],
  ])('piko %s rejects an empty value for each of these flags: %s', async (line, flags) => {
    for (const flag of flags.split(' ')) {
      const { code, stderr } = await runPiko([...line.split(' '), `--${flag}`, ''])
      expect([code, stderr]).toEqual([2, expect.stringContaining(`--${flag} is empty`)])
    }
  })
})

describe('empty values in the server config file', () => {
  const rule = (settings) => `proxy: {access: [{endpoint: wiki, ${settings}}]}`
  const mapping = (settings) =>
    `upstream: {auth: {issuers: [{issuer: "https://a", audience: b, mappings: [{${settings}}]}]}}`

  test.each([
    'proxy: {access: }',
    'proxy: {auth: }',
    'proxy: {auth: {jwks: }}',
    'proxy: {auth: {require_endpoints: "${UNSET}"}}',
    'proxy: {hosts: [{host: a.example.com, endpoint: a, tenant: "${UNSET}"}]}',
    'admin: {bind_addr: "${UNSET}:8002"}',
    'admin: {login: {write: ["groups: ops", "${UNSET}"]}}',
    'upstream: {tenants: }',
    'webhooks: [{url: "https://a", tenants: ["${UNSET}"]}]',
    'proxy: {access: [{endpoint: "${UNSET}*", allow: [public]}]}',
    rule('networks: [""]'),
    rule('networks: [10.0.0.0/8, "${UNSET}"]'),
    rule('path: "/api/${UNSET}"'),
    rule('claims: {groups: ""}'),
    rule('claims: {groups: [ops, ""]}'),
    rule('claims: {groups: ops, team: "${UNSET:}"}'),
    rule('scopes: "read,"'),
    mapping('claims: {sub: ci, ref: "${UNSET}"}'),
    mapping('claims: {sub: ci}, listen: ["${UNSET}*"]'),
    mapping('claims: {sub: ci}, tenant: "${UNSET}"'),
  ])('%s is rejected', (yaml) => {
    expect(read(serverConfig, { yaml }).refused).toMatch(/empty|no value/)
  })

  test.each(['allow: []', 'allow: ', 'allow: ["${UNSET}"]', 'audiences: [], users_file: ""'])(
    'an access rule with %s denies all clients',
    (settings) => {
      expect(read(serverConfig, { yaml: rule(settings) }).config.proxy.access[0].allow).toEqual([])
    },
  )

  test('an access rule endpoint that looks like a space-separated list causes a warning', () => {
    const warnings = []
    const content = { text: 'proxy: {access: [{endpoint: wiki www}, {endpoint: a}]}' }
    loadConfig(serverConfig, { file: 'a.yaml', content, onWarning: (it) => warnings.push(it.text) })
    expect(warnings).toEqual([expect.stringContaining('"wiki www" is treated as a single id')])
  })

  test('the output of config check loads as a config file, including the output of 0.3.0', () => {
    const { config } = read(serverConfig, { yaml: rule('allow: [public]') })
    const again = read(serverConfig, { yaml: toResolvedYaml(serverConfig, config) })
    expect(again.config.proxy).toEqual(config.proxy)
    const printed =
      'tenant: "", path: "", allow: [public], claims: [], networks: [], rate: "", ' +
      'preflight: false, users_file: "", forward_url: "", audiences: [], scopes: []'
    expect(read(serverConfig, { yaml: rule(printed) })).toEqual({ config })
    for (const accident of ['', '["${UNSET}"]', '[""]']) {
      const yaml = rule(printed.replace('networks: []', `networks: ${accident}`))
      expect(read(serverConfig, { yaml }).refused).toMatch(/empty|not an IP address/)
    }
  })
})

describe('empty values in the admin API', () => {
  /** Each member of a body, at any depth. */
  function* membersOf(schema, at) {
    for (const [name, member] of Object.entries(schema.properties ?? {})) {
      yield [`${at}.${name}`, member]
      yield* membersOf(member.items ?? member, `${at}.${name}`)
    }
  }

  const MEMBERS = OPERATIONS.flatMap(({ id, body }) => [...membersOf(body?.json ?? {}, id)])
  const takes = (schema, value) => validateValue(schema, value, 'it') === undefined
  const EMPTY = { string: ['', ' '], array: [[], ['']], object: [{}, { a: [] }, { a: [''] }] }

  test('every query parameter and request body declares how empty values are treated', () => {
    const inputs = OPERATIONS.flatMap(({ id, query = {}, body }) =>
      Object.entries({ ...query, ...(body && { body }) }).map(([name, it]) => [id, name, it]),
    )
    expect(inputs.filter(([, , { isInput }]) => !isInput)).toEqual([])
  })

  test('no request body property accepts null', () => {
    expect(MEMBERS.filter(([, schema]) => takes(schema, null))).toEqual([])
  })

  test('only the listed request body properties accept an empty value', () => {
    const names = MEMBERS.filter(
      ([, schema]) => !schema.properties && EMPTY[schema.type]?.some((it) => takes(schema, it)),
    ).map(([name]) => name)
    // The operation refuses an empty issuer or audience by itself.
    const ofTenant = (id) =>
      [
        'auth.hmac_secret_key auth.rsa_public_key auth.ecdsa_public_key auth.leeway',
        'auth.jwks.cache_ttl auth.jwks.timeout auth.issuers auth.issuers.issuer',
        'auth.issuers.audience auth.issuers.mappings.listen auth.issuers.mappings.connect',
        'auth.issuers.mappings.hosts domains hosts',
      ].flatMap((line) => line.split(' ').map((name) => `${id}.${name}`))
    expect(new Set(names)).toEqual(
      new Set([
        'blockEndpoint.reason',
        'changeAgent.labels',
        'createJoinKey.labels',
        'createJoinKey.shared',
        'createJoinKey.tenant',
        'exportRecords.cursor',
        'importRecords.records',
        'putAccessRule.allow',
        'putAccessRule.audiences',
        'putAccessRule.forward_headers',
        'putAccessRule.forward_url',
        'putAccessRule.users_file',
        'updateAccessRule.set.allow',
        'updateAccessRule.set.audiences',
        'updateAccessRule.set.forward_headers',
        'updateAccessRule.set.forward_url',
        'updateAccessRule.set.users_file',
        'updateAccessRule.unset',
        'updateTenant.set.domains',
        'updateTenant.set.hosts',
        'updateTenant.unset',
        ...ofTenant('createTenant'),
        ...ofTenant('putTenant'),
      ]),
    )
  })

  test('an empty query parameter is rejected if and only if its schema forbids empty values', () => {
    for (const { id, query = {}, scope } of OPERATIONS) {
      for (const [name, member] of Object.entries(query)) {
        const { type, enum: words, format, pattern, minLength, minItems } = member.json
        const isNumber = type === 'integer' || type === 'number'
        const isRefused = isNumber || [words, format, pattern, minLength, minItems].some(Boolean)
        const result = readParameters({ [name]: member }, [[name, '']], 'the query')
        expect(result instanceof ApiError, `${id} ${name}`).toBe(isRefused)
        // For a write, an empty tenant names the endpoints outside of tenants, and no others.
        // An empty dry_run means true, which changes nothing.
        if (scope === 'write' && !isRefused && name !== 'dry_run')
          expect([name, member.json.default]).toEqual(['tenant', ''])
      }
    }
  })
})
