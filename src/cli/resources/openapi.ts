import { customCommand } from '../api/api-command.ts'
import type { Command } from '#io/command/command.ts'
import { renderResult } from '../api/status-output.ts'

export const COMMANDS: readonly Command[] = [
  customCommand({
    name: 'config openapi',
    summary: "Print the OpenAPI document of a node's admin API",
    examples: ['> openapi.json'],
    routes: ['GET /openapi.json'],
    run: async ({ api, config, context }) =>
      context.print(
        renderResult(
          await api.call('GET /openapi.json'),
          config.output === 'yaml' ? 'yaml' : 'json',
        ),
      ),
  }),
]
