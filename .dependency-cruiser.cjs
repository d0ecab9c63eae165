/** The layers of ARCHITECTURE.md as rules: arrows point down, and nothing runs in circles. */

const CORES = 'yamux|gossip|cluster|http|http1|http2|protocol|first-bytes'
const SHELL = 'net|mux|websocket|config|log|metrics|auth|tracing|workers'

/** Folders within one another's sight, from the lowest up: none imports one that follows it. */
const STACKS = [
  ['http1/head', 'http1/body'],
  ['http2/hpack', 'http2/frame', 'http2/stream'],
  [
    'net/loop',
    'net/socket',
    'net/tls',
    'net/limits',
    'net/http',
    'net/edge',
    'net/pool',
    'net/outbound',
  ],
  ['net', 'mux', 'websocket'],
  ['sdk/connect', 'sdk/tunnels', 'sdk/admin'],
  ['config/schema', 'config/describe', 'config/diagnostics', 'config/read', 'config/reload'],
  [
    'server/upstreams',
    'server/tenants',
    'server/events',
    'server/problems',
    'server/rpc',
    'server/relay',
    'server/database',
    'server/records',
    'server/certificates',
    'server/membership',
    'server/limits',
    'server/edge',
    'server/balancing',
    'server/hosts',
    'server/access',
    'server/routing',
    'server/exchange',
    'server/tunnels',
    'server/proxy',
    'server/workers',
    'server/admin',
    'server/features',
  ],
]

/**
 * Folders whose own files, and those in `node`, use their other subfolders, never the other way
 * round.
 */
const COMPOSED = ['http1', 'sdk', 'server']

const TESTS = '\\.test\\.ts$'

const forbid = (name, comment, from, to) => ({ name, comment, severity: 'error', from, to })
const inside = (folders) => `^src/(${folders})/`
const above = (stack, folder) => stack.slice(stack.indexOf(folder) + 1).join('|')

module.exports = {
  forbidden: [
    forbid(
      'no-cycles',
      'Files that import each other cannot be understood one at a time.',
      {},
      {
        circular: true,
      },
    ),
    forbid(
      'pure-cores',
      'std and the cores take bytes and `nowMs`; packages and node:* belong to the layers above.',
      { path: inside(`std|${CORES}`), pathNot: TESTS },
      { pathNot: '^src/' },
    ),
    forbid(
      'std-is-the-floor',
      'std imports only std.',
      { path: inside('std') },
      {
        path: '^src/(?!std/)',
      },
    ),
    ...CORES.split('|').map((core) =>
      forbid(
        `core-${core}`,
        'A core imports std and itself, and http1 and http2 what all versions of HTTP share.',
        { path: inside(core) },
        { path: `^src/(?!std/|${core}/${/^http\d/.test(core) ? '|http/' : ''})` },
      ),
    ),
    ...STACKS.flatMap((stack) =>
      stack
        .slice(0, -1)
        .map((folder) =>
          forbid(
            `below-${folder.replace('/', '-')}`,
            `Above ${folder}, from the nearest up: ${above(stack, folder).replaceAll('|', ', ')}.`,
            { path: inside(folder), pathNot: TESTS },
            { path: inside(above(stack, folder)) },
          ),
        ),
    ),
    forbid(
      'shell-layer',
      'Sockets, files and clocks know nothing of Piko programs.',
      { path: inside(SHELL) },
      { path: inside('sdk|server|agent|forward|bench|cli') },
    ),
    forbid(
      'settings-know-no-log',
      'Reading settings comes before there is a log.',
      { path: inside('config'), pathNot: TESTS },
      { path: inside('log|net|metrics|auth|tracing') },
    ),
    forbid(
      'sdk-is-light',
      'A program that imports the SDK loads no server code and no configuration library.',
      { path: inside('sdk') },
      { path: '^src/(?!sdk/|net/|mux/|websocket/|yamux/|protocol/|std/)' },
    ),
    forbid(
      'sdk-without-http2',
      'The SDK does not load the HTTP/2 core, not even through `net`.',
      { path: inside('sdk'), pathNot: TESTS },
      { path: '^src/http2/connection\\.ts$', reachable: true },
    ),
    forbid(
      'server-is-alone',
      'The server never imports a program that talks to it.',
      { path: inside('server') },
      { path: inside('sdk|agent|forward|bench|cli') },
    ),
    forbid(
      'programs-below-cli',
      'Programs built on the SDK know neither the server nor the command line.',
      { path: inside('agent|forward|bench') },
      { path: inside('server|cli') },
    ),
    forbid(
      'features-are-listed',
      'Only the composition of a node and its settings load a feature.',
      {
        pathNot: [
          '^src/server/(node/|features/|settings\\.ts)',
          '^(src/cli|dashboard|benchmarks)/',
          TESTS,
        ],
      },
      { path: inside('server/features') },
    ),
    forbid(
      'features-as-types',
      'Clients of the API take the types of its documents from the features, and no code.',
      { path: '^(src/cli|dashboard)/' },
      { path: inside('server/features'), dependencyTypesNot: ['type-only'] },
    ),
    forbid(
      'features-are-apart',
      'A feature knows the services of the node, but no other feature and not what composes it.',
      { path: '^src/server/features/([^/]+)/', pathNot: TESTS },
      {
        path: '^src/server/(features/[^/]+/|node/|server\\.ts|worker\\.ts)',
        pathNot: '^src/server/features/$1/',
      },
    ),
    ...COMPOSED.map((folder) =>
      forbid(
        `${folder}-composes`,
        `What puts ${folder} together is imported by none of its parts.`,
        { path: `^src/${folder}/(?!node/|features/)[^/]+/`, pathNot: TESTS },
        { path: `^src/${folder}/(node/|[^/]+\\.ts$)` },
      ),
    ),
    forbid(
      'own-http2',
      'HTTP/2 is src/http2. Only the bridge to a server of an SDK program uses that of Node.',
      { path: '^src/', pathNot: [TESTS, '^src/net/pool/http2-(bridge|response-body)\\.ts$'] },
      { path: '^(node:)?http2$', dependencyTypes: ['core'] },
    ),
    forbid(
      'yaml-in-config',
      'Only config knows how its files are read.',
      { pathNot: '^src/(config|cli)/' },
      { path: 'node_modules/yaml/' },
    ),
    forbid(
      'opentelemetry-in-tracing',
      "OpenTelemetry's SDK is loaded by one file, and that file only while tracing is on.",
      { path: '^src/', pathNot: '^src/tracing/otlp-exporter\\.ts$' },
      { path: 'node_modules/@opentelemetry/' },
    ),
    forbid(
      'bundled-packages',
      'The program contains these packages and no others; ARCHITECTURE.md says why it needs each.',
      { path: '^src/', pathNot: TESTS },
      {
        path: 'node_modules/',
        pathNot: 'node_modules/(@opentelemetry|jose|openid-client|pg|prom-client|yaml)/',
        dependencyTypesNot: ['type-only'],
      },
    ),
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    enhancedResolveOptions: { extensions: ['.ts', '.js', '.json'] },
  },
}
