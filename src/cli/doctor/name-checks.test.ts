import { expect, test } from 'vitest'
import { checkAcmeCertificates, checkDnsRecords } from './name-checks.ts'

test('a wildcard host needs its own DNS record, and IP addresses need none', async () => {
  const urls = ['https://piko.example.com', 'https://*.piko.example.com:8443']
  const others = ['http://10.0.0.1', 'http://[::1]:8000', 'http://*.localhost:8000']
  const checks = await checkDnsRecords([...urls, ...others], async (name) => {
    if (name === 'piko.example.com') return ['192.168.1.5']
    throw Object.assign(new Error('no such name'), { code: 'ENOTFOUND' })
  })
  expect(checks).toMatchObject([
    {
      status: 'ok',
      detail: expect.stringContaining('192.168.1.5, which is not reachable from the Internet'),
    },
    { status: 'error', detail: '*.piko.example.com does not resolve on this machine: ENOTFOUND' },
  ])
})

test('a failed ACME order is an error only if the hostname has no valid certificate', () => {
  const failing = { state: 'failing', source: 'endpoint', failures: 1, last_error: 'refused' }
  const certificates = [
    { ...failing, name: 'renewed', expires: '2999-01-01T00:00:00Z' },
    { ...failing, name: 'expired', expires: '2001-01-01T00:00:00Z' },
    { ...failing, name: 'new' },
    { name: 'good', state: 'valid' },
  ]
  const checks = checkAcmeCertificates({ directory: 'https://ca.example', certificates } as never)
  expect(checks.map(({ status, detail }) => `${status} ${detail}`)).toEqual([
    'error expired: refused',
    'error new: refused',
    'warning renewed: refused',
  ])
  const checkOf = (facts) =>
    checkAcmeCertificates({
      directory: 'ca',
      certificates: [{ ...failing, name: '*.piko.test', ...facts }],
    })[0]
  expect(checkOf({ last_error: 'could not validate' }).advice).toContain(
    '_acme-challenge.piko.test',
  )
  expect(checkOf({ last_error: 'no answer from ca' }).advice).toContain('the nodes can reach ca')
  expect(checkOf({ expires: '2999-01-01T00:00:00Z', revoked: 'today' }).status).toBe('error')
  expect(checkAcmeCertificates({ certificates: [] })).toEqual([])
  const unused = checkAcmeCertificates({ directory: 'https://ca.example', certificates: [] })
  expect(unused).toMatchObject([{ status: 'warning' }])
})
