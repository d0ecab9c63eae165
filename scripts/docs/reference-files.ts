import {
  agentConfig,
  agentHttpConfig,
  agentNetworkConfig,
  agentTcpConfig,
} from '../../src/agent/settings.ts'
import { jsonSchema } from '../../src/config/describe/json-schema.ts'
import { referencePage } from './reference-page.ts'
import type { Section } from '../../src/config/schema/section.ts'
import { forwardConfig, forwardTcpConfig } from '../../src/forward/settings.ts'
import { serverConfig } from '../../src/server/settings.ts'
import { openApiDocument } from '../../src/server/admin/api/open-api.ts'
import { OPERATIONS } from '../../src/server/node/features.ts'
import { OF_CODE_MAX, PROBLEM_CODES } from '../../src/server/problems/problem-list.ts'
import { apiReference } from './api-reference.ts'
import { sdkReference } from './sdk-reference.ts'

interface Page {
  readonly name: string
  readonly title: string
  readonly about: string
  readonly root: Section
  /** Whether the program has configuration files, so that editors need a schema. */
  readonly hasSchema: boolean
}

const PAGES: readonly Page[] = [
  {
    name: 'server',
    title: 'piko server',
    about:
      'Every setting of a node, for the file that `--config.path` names and as flags. An editor ' +
      'that knows [server.schema.json](server.schema.json) checks the file while you write. A ' +
      'setting that reloads takes effect from a changed file without a restart; one that reloads ' +
      'with workers does so in a node that has ' +
      '[several](workers.md#reloading).',
    root: serverConfig,
    hasSchema: true,
  },
  {
    name: 'agent',
    title: 'piko agent start',
    about:
      'Every setting of an agent, for the file that `--config.path` names and as flags. ' +
      'An editor that knows [agent.schema.json](agent.schema.json) checks the file while you ' +
      'write. A setting that reloads takes effect from a changed file without a ' +
      'restart. An agent for a single endpoint needs no file: [piko agent http](agent-http.md).',
    root: agentConfig,
    hasSchema: true,
  },
  {
    name: 'agent-http',
    title: 'piko agent http',
    about: 'Every setting of an agent for one endpoint, which the arguments name.',
    root: agentHttpConfig,
    hasSchema: false,
  },
  {
    name: 'agent-tcp',
    title: 'piko agent tcp',
    about:
      'Every setting of an agent for one TCP endpoint, which the arguments name. ' +
      '`piko agent tls` has the same settings.',
    root: agentTcpConfig,
    hasSchema: false,
  },
  {
    name: 'agent-network',
    title: 'piko agent network',
    about: 'Every setting of an agent for [a network](networks.md).',
    root: agentNetworkConfig,
    hasSchema: false,
  },
  {
    name: 'forward',
    title: 'piko forward start',
    about:
      'Every setting of a forward, for the file that `--config.path` names and as flags. An ' +
      'editor that knows [forward.schema.json](forward.schema.json) checks the file while you ' +
      'write. A single port needs no file: [piko forward tcp](forward-tcp.md).',
    root: forwardConfig,
    hasSchema: true,
  },
  {
    name: 'forward-tcp',
    title: 'piko forward tcp',
    about:
      'Every setting of a forward with one port, which the arguments name. `piko forward socks` ' +
      'has all but `target`, and `piko forward stdio` all but `log`.',
    root: forwardTcpConfig,
    hasSchema: false,
  },
]

const SDK_ABOUT =
  "Every export of `import … from 'piko'`. How to use it: [the SDK](../manage/sdk.md)."

const SDK_ADMIN_ABOUT =
  "Every export of `import … from 'piko/admin'`, for programs that operate Piko. How to use it: " +
  '[the SDK](../manage/sdk.md#operate-piko).'

const API_ABOUT =
  'Every operation of the admin port below `/api/v1`, for programs also as an OpenAPI document: ' +
  '[openapi.json](openapi.json). How to use it: [the API](../manage/api.md).'

const PROBLEMS_ABOUT =
  'The codes of what a node reports as wrong. Where problems show, and what to do: ' +
  '[troubleshooting](../manage/troubleshooting.md#what-is-wrong-now). A node lists up to ' +
  `${OF_CODE_MAX} problems of each code, and counts the rest in one more entry.`

function problemReference(): string {
  const rows = Object.entries(PROBLEM_CODES).map(
    ([code, meaning]) => `| \`${code}\` | ${meaning} |`,
  )
  return ['# Problems', '', '| code | meaning |', '|---|---|', ...rows, ''].join('\n')
}

/** The generated files of docs/reference: the text of each by its name. */
export function referenceFiles(): ReadonlyMap<string, string> {
  const files = new Map<string, string>()
  for (const { name, title, about, root, hasSchema } of PAGES) {
    files.set(`${name}.md`, withIntroduction(referencePage(root, title), about))
    if (!hasSchema) continue
    files.set(`${name}.schema.json`, `${JSON.stringify(jsonSchema(root, title), undefined, 2)}\n`)
  }
  const sdk = sdkReference('SDK', 'piko')
  files.set('sdk.md', withIntroduction(sdk, SDK_ABOUT, 'comments in src/sdk'))
  const sdkAdmin = sdkReference('SDK for operators', 'piko/admin')
  files.set('sdk-admin.md', withIntroduction(sdkAdmin, SDK_ADMIN_ABOUT, 'comments in src/sdk'))
  files.set('api.md', withIntroduction(apiReference(), API_ABOUT, 'operations in src/server'))
  const codes = 'codes in src/server/problems'
  files.set('problems.md', withIntroduction(problemReference(), PROBLEMS_ABOUT, codes))
  files.set('openapi.json', `${JSON.stringify(openApiDocument(OPERATIONS), undefined, 2)}\n`)
  return files
}

/** Inserts below the title a description of the page, and the source that it is generated from. */
function withIntroduction(page: string, about: string, source = 'sections in src'): string {
  const [title, ...rest] = page.split('\n')
  const origin = `<!-- Written by \`npm run docs\` from the ${source}. -->`
  return [title, '', about, '', origin, ...rest].join('\n')
}
