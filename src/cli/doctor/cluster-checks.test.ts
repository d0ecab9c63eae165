import { expect, test } from 'vitest'
import type { ReportWithClockOffset, NodeResponse } from './cluster-answers.ts'
import { PROBLEM_CODES } from '#server/base/problems/problem-list.ts'
import { runClusterChecks } from './cluster-checks.ts'

const WARNING_CODES =
  /^(overload|update|roll)|-(expiring|stripped|bypassed|risk|shared|only|low|failed|stalled|lost)$/

const REPORT: ReportWithClockOffset = {
  version: '1.0.0',
  time: '2026-01-01T00:00:00Z',
  aheadMs: 0,
  open_ports: [],
  plain_token_ports: [],
  rule_warnings: [],
  identity_warnings: [],
  host_warnings: [],
  hmac_keys: [],
  certificates: [],
  durable: true,
  problems: [],
  advisories: [],
  sharing: { enabled: false, http_only: false, has_shares: false, domain: '' },
}

/** A node that sees `others`: active ones by their ids, or with a status: `n2 left`. */
function node(
  id: string,
  others: readonly string[],
  report?: Partial<ReportWithClockOffset>,
): NodeResponse {
  const nodeStatuses = new Map(
    [id, ...others].map((other) => {
      const [seen = '', status = 'active'] = other.split(' ')
      return [seen, status]
    }),
  )
  return { id, nodeStatuses, report: { ...REPORT, ...report } }
}

/** What the checks find, as `status check: detail`. */
function findingsOf(...answers: readonly NodeResponse[]): string[] {
  return runClusterChecks(answers)
    .filter(({ status }) => status !== 'ok')
    .map(({ check, status, detail }) => `${status} ${check}: ${detail}`)
}

test("runClusterChecks: reports a node that is missing from another node's member list", () => {
  expect(findingsOf(node('n1', ['n2']), node('n2', ['n1']))).toEqual([])
  expect(
    findingsOf(node('n1', ['n2', 'n3']), node('n2', ['n1']), node('n3', ['n1', 'n2'])),
  ).toEqual(['error nodes: n3 is not seen as active by n2'])
  expect(findingsOf(node('n1', ['n2 unreachable']))).toEqual([
    'error nodes: n2 is not seen as active by n1',
  ])
})

test('runClusterChecks: a node that has left is not reported as missing', () => {
  expect(findingsOf(node('n1', ['n2', 'n3 left']), node('n2', ['n1']))).toEqual([])
})

test('runClusterChecks: reports version mismatches, including nodes that report no version', () => {
  const silent = { ...node('n3', ['n1', 'n2']), report: undefined }
  expect(findingsOf(node('n1', ['n2', 'n3']), node('n2', ['n1', 'n3']), silent)).toEqual([
    'warning versions: n1, n2: runs 1.0.0',
    'warning versions: n3: runs an unknown version',
  ])
})

test('runClusterChecks: node clocks are compared with each other, not with the local clock', () => {
  const pair = (aheadMs: number) =>
    findingsOf(node('n1', ['n2'], { aheadMs: 600_000 }), node('n2', ['n1'], { aheadMs }))
  expect(pair(630_000)).toEqual([])
  expect(pair(720_000)).toEqual(['error clocks: the clock of n2 is 2m ahead of n1'])
})

test('runClusterChecks: an identical finding on several nodes is listed once', () => {
  const report = { hmac_keys: [{ auth: 'proxy.auth', bytes: 31 }] }
  expect(findingsOf(node('n1', ['n2'], report), node('n2', ['n1'], report))).toEqual([
    'error keys: n1, n2: the HMAC key in proxy.auth has only 31 bytes, so tokens can be forged',
  ])
})

const problem = (code, since = 'T1') => ({ code, subject: '', text: 'bad', remedy: 'mend', since })

test.each([...Object.keys(PROBLEM_CODES), 'of-a-later-release', 'constructor'])(
  'runClusterChecks: reports of the problem %s from several nodes become one ' +
    'finding with the earliest start time',
  (code) => {
    const checks = runClusterChecks([
      node('n1', ['n2'], { problems: [problem(code, 'T2')] }),
      node('n2', ['n1'], { problems: [problem(code)] }),
    ])
    expect(checks.filter(({ status }) => status !== 'ok')).toMatchObject([
      {
        status: WARNING_CODES.test(code) ? 'warning' : 'error',
        detail: `n1, n2: bad (${code}, since T1)`,
        advice: 'mend',
      },
    ])
  },
)

test('runClusterChecks: clock skew that a node already reports is not reported twice', () => {
  const late = node('n2', ['n1'], { aheadMs: -600_000, problems: [problem('clock-skew')] })
  expect(findingsOf(node('n1', ['n2']), late)).toEqual([
    'error clocks: n2: bad (clock-skew, since T1)',
  ])
})

test('runClusterChecks: no check passes if no node responded', () => {
  expect(new Set(runClusterChecks([]).map(({ status }) => status))).toEqual(new Set(['skipped']))
})

test('runClusterChecks: reports shares that no domain isolates, and nodes that do not enforce it', () => {
  const unset = { sharing: { enabled: true, has_shares: true, domain: '' } }
  expect(findingsOf(node('n1', [], { sharing: { ...unset.sharing, has_shares: false } }))).toEqual(
    [],
  )
  const sharing = { enabled: true, domain: 'shares.test' }
  expect(findingsOf(node('n1', [], unset))).toEqual([expect.stringMatching(/^warning .*cookies/)])
  expect(findingsOf(node('n1', [], { sharing }))).toEqual([])
  expect(findingsOf(node('n1', [], { sharing: { ...sharing, warning: 'same site' } }))).toEqual([
    'warning sharing: n1: same site',
  ])
  const ids = ['n1', 'n2', 'old']
  expect(
    findingsOf(node('n1', ids, unset), node('n2', ids, { sharing }), node('old', ids)),
  ).toEqual(['error sharing: n1, old: does not enforce the share domain shares.test'])
})

test('runClusterChecks: names every share domain if the nodes disagree', () => {
  const ids = ['a', 'b']
  const nodes = ids.map((id) => node(id, ids, { sharing: { domain: `${id}.test` } }))
  expect(findingsOf(...nodes)).toEqual(
    ids.map((id) => expect.stringMatching(`^error sharing: ${id}: .* ${id}.test`)),
  )
})
