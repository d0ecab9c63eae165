import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { shapeValidator } from '#std/shape.ts'
import { missingNodeSchema } from '../../admin/api/property-schemas.ts'
import { operation } from '../../admin/api/operation.ts'
import { list, object, text, time, type InferValue } from '../../admin/api/schema.ts'
import { defineCall, createCallHandler, parseNoBody } from '../../cluster/rpc/call.ts'
import { ADVISORY_CODES, PROBLEM_CODES, toProblemReport } from '../../base/problems/problem-list.ts'
import { definePrimaryFeature, type NodeServices } from '../feature.ts'
import { gather, memberIds } from '../../cluster/rpc/gather.ts'

/** How often the node checks for raised or cleared problems. */
const CHECK_INTERVAL_MS = 1_000

const problemSchema = object('Problem', 'A current problem on a node.', {
  node_id: text('The node ID.'),
  code: text('The kind of problem, such as `disk-unwritable`. Later releases may add codes.'),
  subject: text(
    'Distinguishes problems with the same code, for example by rule name. Usually empty.',
  ),
  text: text('A description of the problem. The wording may change.'),
  remedy: text('How an operator can fix the problem.'),
  since: time('When the node detected the problem, by its own clock.'),
})

const problemListSchema = object('Problems', "The cluster's current problems.", {
  problems: list(
    'The problems of all nodes, starting with those of the responding node.',
    problemSchema,
  ),
  missing_nodes: list(
    'Nodes whose problems are unknown, because they did not respond.',
    missingNodeSchema,
  ),
})

export type ProblemDocument = InferValue<typeof problemSchema>
export type ProblemsDocument = InferValue<typeof problemListSchema>

const PROBLEMS_CALL = defineCall<null, unknown>({
  name: 'problems',
  parse: parseNoBody,
  merge: 'primary',
})

const listProblems = operation({
  id: 'listProblems',
  method: 'GET',
  path: '/problems',
  scope: 'read',
  resource: 'problem',
  summary: 'Lists the current problems of all nodes, and how to fix them.',
  description:
    'The cluster is healthy only if `missing_nodes` is empty and `problems` has nothing but the ' +
    `advisories ${Array.from(ADVISORY_CODES, (code) => `\`${code}\``).join(', ')}.`,
  response: problemListSchema,
  respond: async ({ table, calls }: Pick<NodeServices, 'table' | 'calls'>) => {
    const nodeIds = memberIds(table)
    const { resultsByNode, missing } = await gather(calls, nodeIds, PROBLEMS_CALL, null)
    const problems = []
    const missingNodes = [...missing]
    for (const id of nodeIds.filter((node) => resultsByNode.has(node))) {
      const documents = toProblemDocuments(id, resultsByNode.get(id))
      if (documents === undefined) missingNodes.push({ id, error: 'its list is malformed' })
      else problems.push(...documents)
    }
    return { problems, missing_nodes: missingNodes }
  },
})

/** Exposes the node's problems through the admin API, a metric, the log and events. */
export const problems = definePrimaryFeature({
  operations: [listProblems],
  build: ({ nodeId, table, calls, events, logger, metrics }, primary) => {
    const log = logger.child('problems')
    const collect = (isAdvisory: boolean) => () => {
      const activeCodes = new Set<string>(primary.problems.listActive().map(({ code }) => code))
      const codes = Object.keys(PROBLEM_CODES).filter(
        (code) => ADVISORY_CODES.has(code) === isAdvisory,
      )
      return codes.map((code) => ({ labels: { code }, value: Number(activeCodes.has(code)) }))
    }
    metrics.gauge(
      'piko_problem',
      '1 while the node has a problem with this code, else 0.',
      collect(false),
    )
    metrics.gauge(
      'piko_advisory',
      '1 while the node has an advisory with this code, else 0.',
      collect(true),
    )
    const reportChanges = (): void => {
      const { cleared, raised } = primary.problems.takeChanges()
      for (const data of cleared.map(toProblemReport)) {
        log.info('problem cleared', { ...data })
        events.emit({ type: 'problem.cleared', subject: nodeId, data: { ...data } })
      }
      for (const data of raised.map(toProblemReport)) {
        log.warn('problem raised', { ...data })
        events.emit({ type: 'problem.raised', subject: nodeId, data: { ...data } })
      }
    }
    // Report problems only while the node is serving. During startup and shutdown, missing peers
    // and stores are expected.
    let isServing = false
    const stopChecks = SYSTEM_TIMERS.every(CHECK_INTERVAL_MS, () => isServing && reportChanges())
    return {
      table,
      calls,
      handlers: [
        createCallHandler(PROBLEMS_CALL, () => primary.problems.listActive().map(toProblemReport)),
      ],
      start: async () => void (isServing = true),
      beginShutdown: stopChecks,
      close: stopChecks,
    }
  },
})

const parseReport = shapeValidator({
  code: 'text',
  subject: 'text',
  text: 'text',
  remedy: 'text',
  since: 'text',
})

/** Returns undefined if the node's response is malformed. */
function toProblemDocuments(
  nodeId: string,
  response: unknown,
): ProblemsDocument['problems'] | undefined {
  const reports = Array.isArray(response) ? response.map(parseReport) : [undefined]
  if (!reports.every((report) => report !== undefined)) return undefined
  return reports.map(({ code, subject, remedy, since, ...report }) => {
    return { node_id: nodeId, code, subject, text: report.text, remedy, since }
  })
}
