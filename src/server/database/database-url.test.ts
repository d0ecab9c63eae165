import { expect, test } from 'vitest'
import { placeOf, urlMistake } from './database-url.ts'

test.each([
  ['postgres://piko:s3cret@db.internal/piko', 'db.internal/piko'],
  ['postgresql://piko:s3@cret@[::1]:6432/piko?sslmode=require&password=s3cret', '[::1]:6432/piko'],
  ['postgres://piko:s3cret@/piko?host=/run/postgresql', '/piko'],
  ['postgres://db.internal', 'db.internal'],
])('%s is accepted, and shown as %s', (url, place) => {
  expect([urlMistake(url), placeOf(url)]).toEqual([undefined, place])
})

test.each([
  ['host=db password=s3cret', 'does not begin with postgres://'],
  ['postgres://piko:s3/cret@db/piko', 'percent-encode'],
  ['postgres://piko:53/cret@db/piko', 'percent-encode'],
  ['postgres://piko:s3#cret@db/piko', 'percent-encode'],
  ['postgres://piko:s3cret@db1:5432,db2:5432/piko', 'name one host'],
  ['postgres://piko:s3cret@db/piko?sslmode=verify_full', 'sslmode is none of'],
  ['postgres://piko:s3cret@db/piko?sslmode=verify-ca', 'needs a file as sslrootcert'],
])('%s is refused without its password', (url, reason) => {
  expect(urlMistake(url)).toContain(reason)
  expect(urlMistake(url)).not.toContain('cret')
})
