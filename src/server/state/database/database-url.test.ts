import { expect, test } from 'vitest'
import { DatabaseUrl } from './database-url.ts'

const BASE = 'postgres://piko:s3cret@db/piko'

test.each([
  ['postgres://piko:s3cret@db.internal/piko', 'db.internal/piko', { host: 'db.internal' }],
  [
    'postgresql://piko:s3@cr:et%2F%zz@[::1]:6432/piko?sslmode=require',
    '[::1]:6432/piko',
    { host: '::1', port: '6432', user: 'piko', password: 's3@cr:et/%zz' },
  ],
  ['postgres://db.internal?password=a+b%26', 'db.internal', { password: 'a+b&' }],
  [
    'postgresql://piko:s3cret@/piko?host=/cloudsql/shop:europe-west1:main&sslmode=require',
    '/piko',
    { host: '/cloudsql/shop:europe-west1:main', sslmode: 'disable' },
  ],
  [
    'postgresql://piko%40shop.iam@%2Fcloudsql%2Fa%3Ab%3Ac/piko?schema=public',
    '%2Fcloudsql%2Fa%3Ab%3Ac/piko',
    { host: '/cloudsql/a:b:c', user: 'piko@shop.iam' },
  ],
  [
    'postgresql://u:p@a.b.eu-west-1.rds.amazonaws.com:5432/d?sslmode=verify-full&sslrootcert=b.pem',
    'a.b.eu-west-1.rds.amazonaws.com:5432/d',
    { sslmode: 'verify-full', sslrootcert: 'b.pem' },
  ],
  [
    'postgresql://u:p@ep-a-pooler.aws.neon.tech/d?channel_binding=require&options=endpoint%3Dep-a',
    'ep-a-pooler.aws.neon.tech/d',
    { channel_binding: 'require', options: 'endpoint=ep-a' },
  ],
  [
    'postgresql://postgres.ref:p@aws-0-eu-west-1.pooler.supabase.com:6543/postgres',
    'aws-0-eu-west-1.pooler.supabase.com:6543/postgres',
    { user: 'postgres.ref', port: '6543', dbname: 'postgres' },
  ],
  [`${BASE}?sslmode=verify-full&ssl=true&dbname=piko`, 'db/piko', { sslmode: 'verify-full' }],
  [`${BASE}?sslmode=require&sslrootcert=system`, 'db/piko', { sslmode: 'verify-full' }],
])('DatabaseUrl: accepts %s and logs it as %s', (url, location, values) => {
  expect(new DatabaseUrl(url, {})).toMatchObject({ errors: [], warnings: [], location, values })
})

test.each([
  ['host=db password=s3cret', 'does not begin with postgres://'],
  ['postgres://piko:s3/cret@db/piko', 'percent-encode'],
  ['postgres://piko:53/cret@db/piko', 'percent-encode'],
  ['postgres://piko:s3#cret@db/piko', 'percent-encode'],
  ['postgres://piko@db:53?sslcret=@db/piko', 'parameter number 1 is refused'],
  ['postgres://db/piko?password=s3&sslcret', 'parameter number 2 is refused'],
  ['postgres://piko:s3cret@db1:5432,db2:5432/piko', 'specify one host'],
  [`${BASE}?host=db1,db2`, 'the parameter host has multiple hosts'],
  ['postgres://piko:53?cret@db/piko', 'percent-encode'],
  [`${BASE}?application_name=a?sslmode=require`, 'application_name is not followed by &'],
  [`${BASE}?pgbouncer=true;sslmode=require`, 'pgbouncer is not followed by &'],
  [`${BASE}?port=5432,5433`, 'port must be a single number'],
  [`${BASE}?sslmode=verify_full`, 'sslmode must be one of'],
  [`${BASE}?sslmode=`, 'sslmode must be one of'],
  [`${BASE}?sslmode=verify-ca`, 'requires sslrootcert to be a CA file'],
  [`${BASE}?sslmode=require&sslcrl=list.pem`, 'sslcrl requires sslrootcert to be a CA file'],
  [`${BASE}?sslmode=verify-full&sslmode=disable`, 'sslmode is given twice'],
  [`${BASE}?sslMode=require`, 'sslMode is refused'],
  [`${BASE}?ssl=no-verify`, 'ssl must be one of'],
  [`${BASE}?sslnegotiation=direct`, 'needs sslmode=require'],
  [`${BASE}?sslmode=disable&channel_binding=require`, 'requires TLS'],
  [`${BASE}?require_auth=md5,!password`, 'require_auth is not a list'],
  [`${BASE}?gssencmode=require`, 'gssencmode must be one of'],
  [`${BASE}?target_session_attrs=standby`, 'target_session_attrs must be one of'],
  [`${BASE}?schema=staging`, 'your tables are in the default schema'],
  [`${BASE}?currentSchema=staging`, 'currentSchema is refused'],
  [`${BASE}?search_path=staging`, 'search_path is refused'],
  [`${BASE}?dbname=staging`, 'dbname is refused'],
  [`${BASE}?service=s3cret`, 'service is refused'],
])('DatabaseUrl: rejects %s without revealing the password', (url, reason) => {
  const { errors, warnings } = new DatabaseUrl(url, {})
  expect(errors).toEqual([expect.stringContaining(reason)])
  expect([...errors, ...warnings].join()).not.toContain('cret')
})

test('DatabaseUrl: uses environment variables as defaults and names them in errors and warnings', () => {
  const env = { PGHOST: 'other', PGPORT: '6432', PGSSLMODE: 'require', PGOPTIONS: '', PGDATA: 'x' }
  const { values } = new DatabaseUrl('postgres://db/piko', env)
  expect(values).toEqual({ host: 'db', dbname: 'piko', port: '6432', sslmode: 'require' })
  expect(new DatabaseUrl(BASE, { PGREQUIRESSL: '1' }).values.sslmode).toBe('require')
  const odd = { PGSERVICE: 's', PGSSLMODE: 'no-verify', PGTZ: 'UTC' }
  const url = `${BASE}?pgbouncer=true&connect_timeout=9&lock_timeout=3s`
  expect(new DatabaseUrl(url, odd)).toMatchObject({
    errors: [/variable PGSSLMODE must be one of/, /variable PGSERVICE is refused/].map((text) =>
      expect.stringMatching(text),
    ),
    warnings: ['pgbouncer', 'connect_timeout', 'lock_timeout', 'PGTZ'].map((name) =>
      expect.stringContaining(`${name} is ignored`),
    ),
  })
})
