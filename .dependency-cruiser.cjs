/** Enforces the layers in ARCHITECTURE.md: imports only point downwards and form no cycles. */

const CORES = [
  'yamux',
  'resume',
  'gossip',
  'consensus',
  'routing-table',
  'http',
  'http1',
  'http2',
  'protocol',
  'first-bytes',
]
const BASE_CORES = { http1: 'http', http2: 'http', resume: 'yamux' }

const under = (parent, names) => names.split(' ').map((name) => `${parent}/${name}`)

/**
 * Directory lists, lowest layer first. A directory must not import a later one in its list. `a/*`
 * stands for the files in `a`, without its subdirectories.
 */
const STACKS = [
  under('core/http1', 'head body'),
  under('core/http2', 'hpack frame stream'),
  under('io/net', 'loop socket tls limits http edge pool outbound'),
  under('io', 'net mux websocket'),
  under('io/config', 'schema describe diagnostics read reload'),
  under('sdk', 'connect tunnels admin'),
  under('server', 'base cluster state ingress tunnels proxy node/workers admin features'),
  under('server/base', 'upstreams tenants events problems'),
  under('server/cluster', 'rpc relay membership'),
  under('server/state', 'database records'),
  under('server/ingress', 'certificates limits edge balancing hosts access'),
  under('server/proxy', 'routing exchange *'),
  under('server', 'state ingress/certificates cluster/membership'),
  under('server', 'proxy/routing proxy/exchange tunnels'),
]

/**
 * Directories whose top-level files and `node/` subdirectory wire the other subdirectories
 * together. Those subdirectories must not import the wiring code.
 */
const COMPOSED = ['core/http1', 'sdk', 'server']

const TESTS = '\\.test\\.ts$'

const forbid = (name, comment, from, to) => ({ name, comment, severity: 'error', from, to })
const inside = (...folders) =>
  folders.map((folder) => `^src/${folder}/`.replace(/\*\/$/, () => '[^/]+$'))
const above = (stack, folder) => stack.slice(stack.indexOf(folder) + 1)

module.exports = {
  forbidden: [
    forbid(
      'no-cycles',
      'Circular imports are forbidden, because the files cannot be understood in isolation.',
      {},
      {
        circular: true,
      },
    ),
    forbid(
      'pure-cores',
      'std and the sans-I/O cores must not import npm packages or node:* modules.',
      { path: inside('std', 'core'), pathNot: TESTS },
      { pathNot: '^src/' },
    ),
    forbid(
      'std-is-the-floor',
      'std must not import from other directories.',
      { path: inside('std') },
      {
        path: '^src/(?!std/)',
      },
    ),
    ...CORES.map((core) =>
      forbid(
        `core-${core}`,
        'A sans-I/O core may only import std, itself and the core that it builds on.',
        { path: inside(`core/${core}`) },
        { path: `^src/(?!std/|core/${core}/|core/${BASE_CORES[core] ?? core}/)` },
      ),
    ),
    ...STACKS.flatMap((stack) =>
      stack
        .slice(0, -1)
        .map((folder) =>
          forbid(
            `below-${folder.replaceAll('/', '-')}`,
            `${folder} must not import ${above(stack, folder).join(', ')}.`,
            { path: inside(folder), pathNot: TESTS },
            { path: inside(...above(stack, folder)) },
          ),
        ),
    ),
    forbid(
      'shell-layer',
      'The I/O layer must not import the SDK, the server or the command-line programs.',
      { path: inside('io') },
      { path: '^src/(?!io/|core/|std/)[^/]+/' },
    ),
    forbid(
      'settings-know-no-log',
      'Settings are loaded before logging starts, so config must not import runtime modules.',
      { path: inside('io/config'), pathNot: TESTS },
      { path: inside(...under('io', 'log net metrics auth tracing release')) },
    ),
    forbid(
      'sdk-is-light',
      'Importing the SDK must not load server code or the configuration library.',
      { path: inside('sdk') },
      {
        path: '^src/(?!sdk/|io/(files|jwt|net|mux|websocket)/|core/(yamux|resume|protocol)/|std/)',
      },
    ),
    forbid(
      'sdk-without-http2',
      'The SDK must not load the HTTP/2 core, even indirectly through `net`.',
      { path: inside('sdk'), pathNot: TESTS },
      { path: '^src/core/http2/connection\\.ts$', reachable: true },
    ),
    forbid(
      'server-is-alone',
      'The server must not import its clients.',
      { path: inside('server') },
      { path: inside('sdk', 'agent', 'forward', 'bench', 'installer', 'cli') },
    ),
    forbid(
      'programs-below-cli',
      'Programs built on the SDK must not import the server or the CLI.',
      { path: inside('agent', 'forward', 'bench') },
      { path: inside('server', 'installer', 'cli') },
    ),
    forbid(
      'installer-below-cli',
      'The installer must not import the command definitions.',
      { path: inside('installer'), pathNot: TESTS },
      { path: inside('cli') },
    ),
    forbid(
      'command-line-only',
      'Only code that reads a command line or manages a process may use these directories.',
      {
        path: '^src/',
        pathNot: [
          ...inside('cli', 'installer', 'io/command', 'io/systemd'),
          '^src/agent/agent-arguments',
          TESTS,
        ],
      },
      { path: inside('io/command', 'io/systemd') },
    ),
    forbid(
      'features-are-listed',
      'Within the server, only the node wiring and the settings may import a feature.',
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
      'The CLI and the dashboard may only import types from features, not code.',
      { path: '^(src/(cli|installer)|dashboard)/' },
      { path: inside('server/features'), dependencyTypesNot: ['type-only'] },
    ),
    forbid(
      'features-are-apart',
      'A feature may use node services, but must not import other features or the node wiring.',
      { path: '^src/server/features/([^/]+)/', pathNot: TESTS },
      {
        path: '^src/server/(features/[^/]+/|node/|server\\.ts)',
        pathNot: '^src/server/features/$1/',
      },
    ),
    ...COMPOSED.map((folder) =>
      forbid(
        `${folder.replace('/', '-')}-composes`,
        `Subdirectories of ${folder} must not import the code that wires them together.`,
        { path: `^src/${folder}/(?!node/|features/)[^/]+/`, pathNot: TESTS },
        { path: `^src/${folder}/(node/|[^/]+\\.ts$)` },
      ),
    ),
    forbid(
      'workers-are-wired',
      'The worker pool must not import the code that wires a node together.',
      { path: inside('server/node/workers'), pathNot: TESTS },
      { path: inside('server/*', 'server/node/*') },
    ),
    forbid(
      'own-http2',
      'Use core/http2. Only the bridge to HTTP/2 servers in SDK programs may import node:http2.',
      {
        path: '^src/',
        pathNot: [
          TESTS,
          '^src/io/net/pool/(http2-bridge|http2-response-body|idle-http2-sessions)\\.ts$',
        ],
      },
      { path: '^(node:)?http2$', dependencyTypes: ['core'] },
    ),
    forbid(
      'yaml-in-config',
      'Only config, the CLI and the installer may import the YAML library.',
      { pathNot: '^src/(io/config|cli|installer)/' },
      { path: 'node_modules/yaml/' },
    ),
    forbid(
      'opentelemetry-in-tracing',
      'Only otlp-exporter.ts may import OpenTelemetry. It is loaded only when tracing is enabled.',
      { path: '^src/', pathNot: '^src/io/tracing/otlp-exporter\\.ts$' },
      { path: 'node_modules/@opentelemetry/' },
    ),
    forbid(
      'bundled-packages',
      'Only these npm packages may be bundled. ARCHITECTURE.md explains why each is needed.',
      { path: '^src/', pathNot: TESTS },
      {
        path: 'node_modules/',
        pathNot:
          'node_modules/(@opentelemetry|jose|openid-client|pg|prom-client|semver|tldts|yaml)/',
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
