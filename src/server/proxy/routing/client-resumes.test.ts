import { expect, onTestFinished, test, vi } from 'vitest'
import { ClientResumes, RESUME_RATE } from './client-resumes.ts'
import { OpenPaths } from './open-paths.ts'

const ATTEMPT = { address: 'a', secret: 's', attempt: 1 }

function createResumes(findPath) {
  const exceeded = []
  const resumption = {
    timeoutMs: 120_000,
    resumes: { inc() {} },
    findNetwork: (routeKey) => routeKey,
    router: { isServed: () => true, findPath },
  }
  const exceededLimits = { record: (limit) => exceeded.push(limit) }
  const resumes = new ClientResumes({ resumption, exceededLimits })
  const resume = async (subject, destination?) => {
    const request = { headers: [], grant: { subject } }
    const check = {
      clientAddress: '192.0.2.1',
      request,
      routeKey: 'db',
      policy: { filters: [{ destination }] },
    }
    return resumes.findPath({ routeKey: 'db', clientIp: '192.0.2.1' }, check, { attempt: ATTEMPT })
  }
  return { resume, exceeded }
}

test("ClientResumes: limits one caller's resumes, without affecting others", async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const { resume, exceeded } = createResumes(async () => ({ stream: {} }))
  for (let i = 0; i < RESUME_RATE.burst; i++) expect(await resume('eve')).toHaveProperty('stream')
  expect([await resume('eve'), exceeded]).toMatchObject([{ refused: 'unavailable' }, ['resumes']])
  expect(await resume('ann')).toHaveProperty('stream')
  vi.advanceTimersByTime(1_000 / RESUME_RATE.perSecond)
  expect(await resume('eve')).toHaveProperty('stream')
})

test("ClientResumes: a binding covers the service's target, unless a 1.2.x node made it without one", async () => {
  let offered
  const { resume } = createResumes(async (_routeKey, { request: { binding } }) =>
    binding === (offered ??= binding) ? { stream: {} } : { refused: 'denied' },
  )
  await resume('ann', 'site primary:5432')
  expect(await resume('ann', 'site primary:5432')).toHaveProperty('stream')
  expect(await resume('ann', 'site standby:5432')).toEqual({ refused: 'denied' })
  offered = undefined
  await resume('ann')
  expect(await resume('ann', 'site primary:5432')).toHaveProperty('stream')
})

test.each([
  ['nothing happens', { expiresAtS: 10 }],
  ['another caller resumes', { resuming: ['eve', '192.0.2.1'], expiresAtS: 10 }],
  ['the caller resumes from another address', { resuming: ['ann', '192.0.2.2'], expiresAtS: 10 }],
  ['the caller resumes other connections', { resuming: ['ann', '192.0.2.1'], expiresAtS: 14 }],
  ['the agent is offline', { isOffline: true, expiresAtS: 15 }],
])(
  'ClientResumes: the grace period after a key removal, if for 5 s %s',
  async (_, { resuming, isOffline, expiresAtS }) => {
    vi.useFakeTimers()
    onTestFinished(() => void vi.useRealTimers())
    let [elapsedS, isCancelled] = [0, false]
    const resumption = {
      timeoutMs: 120_000,
      findNetwork: (routeKey) => routeKey,
      router: { isServed: () => !isOffline || elapsedS >= 5 },
      searches: { run: () => (isCancelled = true) },
    }
    const openConnections = { watch: ({ onKeyRemoved }) => onKeyRemoved() }
    const resumes = new ClientResumes({ resumption, openConnections, openPaths: new OpenPaths() })
    const toCheck = (subject, clientAddress) => {
      return { clientAddress, routeKey: 'db', request: { headers: [], grant: { subject } } }
    }
    resumes.onDetached(toCheck('ann', '192.0.2.1'), ATTEMPT)
    for (; elapsedS < 20; elapsedS++) {
      if (isCancelled) break
      if (resuming && elapsedS < 5) resumes.onAuthorized(toCheck(...resuming), { secret: 'other' })
      await vi.advanceTimersByTimeAsync(1_000)
    }
    expect(elapsedS).toBe(expiresAtS)
  },
)
