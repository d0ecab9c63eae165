import { expect, test } from 'vitest'
import { redactTarget } from './redaction.ts'

test.each([
  ['/cart?token=s3cret', '/cart'],
  ['/cart;jsessionid=s3cret.node1?a=1', '/cart;jsessionid=[redacted]'],
  [
    '/a;JSESSIONID=s3cret;lang=de/b;sid=s3cret',
    '/a;JSESSIONID=[redacted];lang=de/b;sid=[redacted]',
  ],
  ['/reset/eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbm4ifQ.c2ln/form', '/reset/[redacted]/form'],
  ['/cars;color=red;new', '/cars;color=red;new'],
  ['/tokens/7/surveyJsonResults.min.js', '/tokens/7/surveyJsonResults.min.js'],
])('redactTarget: turns %s into %s', (target, expected) => {
  expect(redactTarget(target)).toBe(expected)
})
