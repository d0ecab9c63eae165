import type { ProblemDocument } from '#server/features/problems/problems.ts'
import { listCommand } from '../api/api-command.ts'
import type { Collection } from '../api/api-session.ts'
import type { Command } from '#io/command/command.ts'

export const PROBLEMS: Collection<ProblemDocument> = {
  command: 'problem list',
  route: 'GET /problems',
  key: 'problems',
  id: 'code',
  columns: { NODE: 'node_id', CODE: 'code', SINCE: 'since', PROBLEM: 'text', REMEDY: 'remedy' },
}

export const COMMANDS: readonly Command[] = [
  listCommand(PROBLEMS, {
    summary: "List the nodes' current problems and their remedies",
    description: 'To get a non-zero exit code on errors, use "piko server doctor" instead.',
  }),
]
