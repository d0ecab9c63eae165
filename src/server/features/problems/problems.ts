import { SYSTEM_TIMERS } from '../../../net/loop/timers.ts'
import { errorCode, toError } from '../../../std/errors.ts'
import { shaped } from '../../../std/shape.ts'
import { missingNode } from '../../admin/api/members.ts'
import { operation } from '../../admin/api/operation.ts'
import { list, object, text, time, type ValueOf } from '../../admin/api/schema.ts'
import { type Calls, defineCall, handler, noBody } from '../../rpc/call.ts'
import { PROBLEM_CODES, reportOf } from '../../problems/problem-list.ts'
import { definePrimaryFeature, type NodeServices } from '../feature.ts'

/** How often the node looks for problems that began or ended. */
const TICK_MS = 1_000

const problem = object('Problem', 'Something that is wrong with a node now.', {
  node_id: text('The node.'),
  code: text('The kind of problem, such as `disk-unwritable`. Later releases add codes.'),
  subject: text('Tells problems of one code apart, such as the name of a rule; mostly empty.'),
  text: text('What is wrong. The wording may change.'),
  remedy: text('What an operator can do.'),
  since: time('When the node noticed it, by its own clock.'),
})

const problemList = object('Problems', 'What is wrong with the cluster now.', {
  problems: list('The problems of all nodes, those of the responding one first.', problem),
  missing_nodes: list(
    'Nodes whose problems are not known: they do not respond, or run a release before 0.4.0.',
    missingNode,
  ),
})

export type ProblemDocument = ValueOf<typeof problem>
export type ProblemsDocument = ValueOf<typeof problemList>

const PROBLEMS_CALL = defineCall<null, unknown>({
  name: 'problems',
  parse: noBody,
  merge: 'primary',
})

const listProblems = operation({
  id: 'listProblems',
  method: 'GET',
  path: '/problems',
  scope: 'read',
  summary: 'What is wrong with the nodes now, and what to do.',
  description: 'All is well only if both lists are empty.',
  response: problemList,
  respond: async ({ table, calls }: Pick<NodeServices, 'table' | 'calls'>) => {
    // Unreachable nodes too: the response names them as missing.
    const nodes = Array.from(table.nodes()).filter(({ status }) => status !== 'left')
    const parts = await Promise.all(nodes.map(async ({ id }) => ask(calls, id)))
    return {
      problems: parts.flatMap((part) => part.problems),
      missing_nodes: parts.flatMap((part) => part.missing_nodes),
    }
  },
})

/** Shows the node's list of problems in the API, a metric, the log and events. */
export const problems = definePrimaryFeature({
  operations: [listProblems],
  build: ({ nodeId, table, calls, events, logger, metrics }, primary) => {
    const log = logger.child('problems')
    metrics.gauge('piko_problem', '1 while the node has a problem with this code, else 0.', () => {
      const now = new Set<string>(primary.problems.current().map(({ code }) => code))
      const codes = Object.keys(PROBLEM_CODES)
      return codes.map((code) => ({ labels: { code }, value: Number(now.has(code)) }))
    })
    const tell = (): void => {
      const { cleared, raised } = primary.problems.takeChanges()
      for (const data of cleared.map(reportOf)) {
        log.info('problem cleared', { ...data })
        events.emit({ type: 'problem.cleared', subject: nodeId, data: { ...data } })
      }
      for (const data of raised.map(reportOf)) {
        log.warn('problem raised', { ...data })
        events.emit({ type: 'problem.raised', subject: nodeId, data: { ...data } })
      }
    }
    // A node that still joins, or that leaves, lacks peers and stores by design.
    let isServing = false
    const stop = SYSTEM_TIMERS.every(TICK_MS, () => isServing && tell())
    return {
      table,
      calls,
      handlers: [handler(PROBLEMS_CALL, () => primary.problems.current().map(reportOf))],
      start: async () => void (isServing = true),
      leave: stop,
      close: stop,
    }
  },
})

const parseReport = shaped({
  code: 'text',
  subject: 'text',
  text: 'text',
  remedy: 'text',
  since: 'text',
})

/** The part of one node. Never rejects. */
async function ask(calls: Calls, id: string): Promise<ProblemsDocument> {
  const missing = (error: string) => ({ problems: [], missing_nodes: [{ id, error }] })
  try {
    const sent = await calls.call(id, PROBLEMS_CALL, null)
    const reports = Array.isArray(sent) ? sent.map(parseReport) : [undefined]
    if (!reports.every((report) => report !== undefined)) return missing('its list is malformed')
    const documents = reports.map(({ code, subject, remedy, since, ...report }) => {
      return { node_id: id, code, subject, text: report.text, remedy, since }
    })
    return { problems: documents, missing_nodes: [] }
  } catch (error) {
    const hint = errorCode(error) === 'failed' ? '; releases before 0.4.0 list no problems' : ''
    return missing(toError(error).message + hint)
  }
}
