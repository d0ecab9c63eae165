import {
  agentConfig,
  agentHttpConfig,
  agentNetworkConfig,
  agentTcpConfig,
} from '#agent/settings.ts'
import { jsonSchema } from '#io/config/describe/json-schema.ts'
import { SettingsReference } from './reference-page.ts'
import type { Section } from '#io/config/schema/section.ts'
import { forwardConfig, forwardTcpConfig } from '#forward/settings.ts'
import { serverConfig } from '#server/settings.ts'
import { buildOpenApiDocument } from '#server/admin/api/open-api.ts'
import { OPERATIONS } from '#server/node/features.ts'
import {
  ADVISORY_CODES,
  PROBLEMS_PER_CODE_MAX,
  PROBLEM_CODES,
} from '#server/base/problems/problem-list.ts'
import { renderApiReference } from './api-reference.ts'
import { renderCliReference } from './cli-reference.ts'
import { renderSdkReference } from './sdk-reference.ts'

interface Page {
  readonly name: string
  readonly title: string
  readonly intro: string
  readonly root: Section
  /** Whether the command reads a config file. If so, a JSON Schema is generated for editors. */
  readonly hasSchema: boolean
}

const PAGES: readonly Page[] = [
  {
    name: 'server',
    title: 'piko server',
    intro:
      'All node settings. Set them as flags or in the file given by `--config.path`. Editors ' +
      'can validate the file against [server.schema.json](server.schema.json). A setting ' +
      'marked "Reloads" takes effect without a restart when the file changes. A setting ' +
      'marked "Reloads with workers" needs a restart unless the node runs [multiple ' +
      'workers](workers.md#reloading).',
    root: serverConfig,
    hasSchema: true,
  },
  {
    name: 'agent',
    title: 'piko agent start',
    intro:
      'All agent settings. Set them as flags or in the file given by `--config.path`. ' +
      'Editors can validate the file against [agent.schema.json](agent.schema.json). A ' +
      'setting marked "Reloads" takes effect without a restart when the file changes. For a ' +
      'single endpoint, [piko agent http](agent-http.md) needs no file.',
    root: agentConfig,
    hasSchema: true,
  },
  {
    name: 'agent-http',
    title: 'piko agent http',
    intro: 'All settings of an agent that serves a single HTTP endpoint, given as arguments.',
    root: agentHttpConfig,
    hasSchema: false,
  },
  {
    name: 'agent-tcp',
    title: 'piko agent tcp',
    intro:
      'All settings of an agent that serves a single TCP endpoint, given as arguments. `piko ' +
      'agent tls` has the same settings.',
    root: agentTcpConfig,
    hasSchema: false,
  },
  {
    name: 'agent-network',
    title: 'piko agent network',
    intro: 'All settings of an agent that serves [a network](networks.md).',
    root: agentNetworkConfig,
    hasSchema: false,
  },
  {
    name: 'forward',
    title: 'piko forward start',
    intro:
      'All `piko forward` settings. Set them as flags or in the file given by ' +
      '`--config.path`. Editors can validate the file against ' +
      '[forward.schema.json](forward.schema.json). For a single port, [piko forward ' +
      'tcp](forward-tcp.md) needs no file.',
    root: forwardConfig,
    hasSchema: true,
  },
  {
    name: 'forward-tcp',
    title: 'piko forward tcp',
    intro:
      'All settings for forwarding a single port, given as arguments. `piko forward socks` ' +
      'has the same settings except `target`. `piko forward stdio` has the same settings ' +
      'except `log`.',
    root: forwardTcpConfig,
    hasSchema: false,
  },
]

const CLI_INTRO =
  'All `piko` commands. Add `--help` to a command for its examples and flag descriptions, or ' +
  '`--help-all` to include the connection, TLS and configuration flags. The settings of ' +
  '[server](server.md), [agent](agent.md) and [forward](forward.md) are flags too.'

const SDK_INTRO =
  "All exports of `import … from 'piko'`. For usage, see [the SDK guide](../guides/node-sdk.md)."

const SDK_ADMIN_INTRO =
  "All exports of `import … from 'piko/admin'`, for programs that manage Piko. For usage, " +
  'see [the SDK guide](../guides/node-sdk.md#operate-piko).'

const API_INTRO =
  'All admin API operations under `/api/v1`, also available as an OpenAPI document: ' +
  '[openapi.json](openapi.json). For usage, see [the API guide](../manage/api.md).'

const PROBLEMS_INTRO =
  'The problem codes that a node can report. To learn where problems appear and how to fix ' +
  'them, see [troubleshooting](../manage/troubleshooting.md#check-the-cluster-for-problems). ' +
  `A node lists up to ${PROBLEMS_PER_CODE_MAX} problems per code. One extra entry gives the ` +
  'number of problems that were omitted. An advisory is a warning about a setup that works, but ' +
  'is less safe than it could be. It appears in `piko_advisory` instead of `piko_problem`, fires ' +
  "no alert, and does not change the doctor's exit code."

function renderProblemReference(): string {
  const rows = Object.entries(PROBLEM_CODES).map(
    ([code, meaning]) =>
      `| \`${code}\` | ${ADVISORY_CODES.has(code) ? 'Advisory. ' : ''}${meaning} |`,
  )
  return ['# Problems', '', '| code | meaning |', '|---|---|', ...rows, ''].join('\n')
}

/** Generates the files in docs/reference, keyed by file name. */
export function generateReferenceFiles(): ReadonlyMap<string, string> {
  const files = new Map<string, string>()
  const settings = new SettingsReference()
  for (const { name, title, intro, root, hasSchema } of PAGES) {
    const file = `${name}.md`
    files.set(file, withIntroduction(settings.renderPage(root, title, file), intro))
    if (!hasSchema) continue
    files.set(`${name}.schema.json`, `${JSON.stringify(jsonSchema(root, title), undefined, 2)}\n`)
  }
  files.set('cli.md', withIntroduction(renderCliReference(), CLI_INTRO, 'commands in src/cli'))
  const sdkReference = renderSdkReference('SDK', 'piko')
  files.set('sdk.md', withIntroduction(sdkReference, SDK_INTRO, 'comments in src/sdk'))
  const adminSdkReference = renderSdkReference('SDK for operators', 'piko/admin')
  files.set(
    'sdk-admin.md',
    withIntroduction(adminSdkReference, SDK_ADMIN_INTRO, 'comments in src/sdk'),
  )
  files.set('api.md', withIntroduction(renderApiReference(), API_INTRO, 'operations in src/server'))
  const problemsSource = 'codes in src/server/base/problems'
  files.set(
    'problems.md',
    withIntroduction(renderProblemReference(), PROBLEMS_INTRO, problemsSource),
  )
  files.set('openapi.json', `${JSON.stringify(buildOpenApiDocument(OPERATIONS), undefined, 2)}\n`)
  return files
}

/** Inserts an introduction and a "generated from" comment below the page's title. */
function withIntroduction(page: string, intro: string, source = 'settings in src'): string {
  const [title, ...rest] = page.split('\n')
  const generatedNote = `<!-- Generated by \`npm run docs\` from the ${source}. -->`
  return [title, '', intro, '', generatedNote, ...rest].join('\n')
}
