import { formatDiagnostic } from '#io/config/diagnostics/format-diagnostics.ts'
import { jsonSchema } from '#io/config/describe/json-schema.ts'
import { configFlags, loadConfig } from '#io/config/read/load-config.ts'
import { toResolvedYaml } from '#io/config/describe/resolved-yaml.ts'
import { getChildren, section, type Section } from '#io/config/schema/section.ts'
import { flag } from '#io/config/schema/number-fields.ts'
import { text } from '#io/config/schema/text-fields.ts'
import { type FileText, readText } from '#io/config/schema/read-text.ts'
import { parseYaml, normalizeLineEndings } from '#io/config/read/parse-yaml.ts'
import { findClosestMatch } from '#io/config/diagnostics/nearest.ts'
import { agentConfig } from '#agent/settings.ts'
import { forwardConfig } from '#forward/settings.ts'
import { serverConfig } from '#server/settings.ts'
import { definePlainCommand } from '#io/command/command.ts'
import type { Command } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { UsageError, formatUsage } from '#io/command/usage.ts'

/** The configuration schema of each program, keyed by its name on the command line. */
const CONFIG_KINDS: Readonly<Record<string, Section>> = {
  server: serverConfig,
  agent: agentConfig,
  forward: forwardConfig,
}

const PROGRAM_NAMES = Object.keys(CONFIG_KINDS)

const { expandEnv } = configFlags.fields.config.fields
const path = text({
  ifEmpty: 'harmless',
  help: 'File to check, as an alternative to the <file> argument.',
})

const configCheckCommand = definePlainCommand({
  words: ['config', 'check'],
  arguments: `[${PROGRAM_NAMES.join('|')}] [<file>]`,
  summary: 'Check a configuration file',
  description:
    'Validates the file, loads the files that it references, and prints all errors. ' +
    'If the file is valid, prints the resolved configuration, with defaults filled in and ' +
    "secrets masked. If the program is not given, it is inferred from the file's top-level " +
    'keys.',
  examples: [
    'piko config check server.yaml',
    'piko config check server --config.path server.yaml',
    'piko config check agent agent.yaml --config.expand-env',
    'piko config check /dev/stdin --skip-files < server.yaml',
  ],
  flags: section({
    config: section({ path, expandEnv }),
    skipFiles: flag({
      help: 'Do not open files referenced by settings, e.g. when checking on another machine.',
    }),
  }),
  async run({ positionals, flags, context }) {
    const { file, programName } = parseCheckArguments(positionals, flags.config.path)
    const content = readText(file)
    const kind = programName ?? inferProgram(file, content)
    const root = getProgramSchema(kind)
    const config = loadConfig(root, {
      file,
      content,
      files: flags.skipFiles ? 'skip' : 'check',
      env: context.env,
      expandEnv: flags.config.expandEnv,
      onWarning: (warning) =>
        context.warn(`${formatDiagnostic({ ...warning, text: `warning: ${warning.text}` })}\n`),
    })
    context.print(`# piko ${kind === 'server' ? kind : `${kind} start`}\n`)
    context.print(toResolvedYaml(root, config))
    return ExitCode.ok
  },
})

/** Returns the file to check and the program name, if given. Throws a UsageError. */
function parseCheckArguments(
  positionals: readonly string[],
  pathFlag: string,
): { file: string; programName: string | undefined } {
  const args = pathFlag === '' ? positionals : [...positionals, pathFlag]
  const file = args.at(-1)
  if (file === undefined)
    throw new UsageError(`<file> is missing; usage: ${formatUsage(configCheckCommand)}`)
  if (args.length > 2)
    throw new UsageError('specify the file as an argument or with --config.path, not both')
  return { file, programName: args.length > 1 ? args[0] : undefined }
}

const configSchemaCommand = definePlainCommand({
  words: ['config', 'schema'],
  arguments: `<${PROGRAM_NAMES.join('|')}>`,
  summary: 'Print the JSON Schema of a configuration file',
  description:
    'Prints the schema, which editors can use to validate a configuration file as you type.',
  examples: ['piko config schema server > server.schema.json'],
  flags: section({}),
  async run({ positionals, context }) {
    const kind = positionals[0] as string
    const schema = jsonSchema(getProgramSchema(kind), `piko ${kind}`)
    context.print(`${JSON.stringify(schema, undefined, 2)}\n`)
    return ExitCode.ok
  },
})

export const COMMANDS: readonly Command[] = [configCheckCommand, configSchemaCommand]

/** Returns the schema of the named program. Throws a UsageError for an unknown name. */
function getProgramSchema(word: string): Section {
  const schema = Object.hasOwn(CONFIG_KINDS, word) ? CONFIG_KINDS[word] : undefined
  if (schema !== undefined) return schema
  const suggestion = findClosestMatch(word, PROGRAM_NAMES)
  const hint = suggestion === undefined ? '' : `; did you mean ${suggestion}?`
  throw new UsageError(`${JSON.stringify(word)} is not one of ${PROGRAM_NAMES.join(', ')}${hint}`)
}

/**
 * Infers the program from the file's top-level keys, choosing the best match. Throws a UsageError
 * on a tie. For an unreadable file, returns the first program, so that the caller goes on to load
 * the file and reports the read or syntax error.
 */
function inferProgram(file: string, content: FileText): string {
  const root = 'text' in content ? parseYaml(normalizeLineEndings(content.text)).root : undefined
  const keys = root?.kind === 'map' ? root.entries.map(({ name }) => name) : []
  const scores = Object.entries(CONFIG_KINDS).map(([word, settings]) => {
    const names = new Set(getChildren(settings).map(({ name }) => name))
    return { word, score: keys.filter((key) => names.has(key)).length }
  })
  const bestScore = Math.max(...scores.map(({ score }) => score))
  const [first, second] = scores.filter(({ score }) => score === bestScore)
  if (first === undefined || root === undefined || second === undefined) {
    return first?.word ?? 'server'
  }
  const words = scores.filter(({ score }) => score === bestScore).map(({ word }) => word)
  throw new UsageError(
    `cannot tell whether ${file} configures ${words.join(' or ')}; specify the program: piko ` +
      `config check ${first.word} ${file}`,
  )
}
