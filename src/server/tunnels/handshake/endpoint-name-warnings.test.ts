import { expect, test } from 'vitest'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { EndpointNameWarnings } from './endpoint-name-warnings.ts'

/** The warnings of a node that serves these endpoints. */
function advice(served: readonly string[] = []) {
  const logger = new RecordingLogger()
  const variants = (prefix: string, endpointId: string): string[] =>
    served
      .filter((id) => id.startsWith(prefix))
      .map((id) => id.slice(prefix.length))
      .filter((id) => id !== endpointId && id.toLowerCase() === endpointId.toLowerCase())
  return { advice: new EndpointNameWarnings(variants, logger), logger }
}

test('EndpointNameWarnings: warns once about an id that is not a valid host label', () => {
  const { advice: names, logger } = advice()
  for (let i = 0; i < 3; i++) names.onRegistered(asRouteKey('a b'), 'a b', { 'endpoint-id': 'a b' })
  names.onRegistered(asRouteKey('shop'), 'shop', {})
  expect(logger.messages).toEqual([
    'the endpoint id is not a valid host name label, so clients ' +
      'must send it in the x-piko-endpoint header',
  ])
})

test('EndpointNameWarnings: warns about endpoint IDs that differ only by case', () => {
  const { advice: names, logger } = advice(['Shop', 'shop', 'SHOP', 'sHOP', 'shoP'])
  names.onRegistered(asRouteKey('shop'), 'shop', {})
  expect(logger.messages).toEqual([
    'this endpoint id differs from Shop, SHOP, sHOP, … by case only, so ' +
      'clients must select it with the x-piko-endpoint header',
  ])
})

test('EndpointNameWarnings: compares endpoint IDs only within a tenant', () => {
  const { advice: names, logger } = advice(['acme\u001fShop', 'shop'])
  names.onRegistered(asRouteKey('other\u001fshop'), 'shop', {})
  expect(logger.messages).toEqual([])
  names.onRegistered(asRouteKey('acme\u001fshop'), 'shop', {})
  expect(logger.messages.length).toBe(1)
})

test('EndpointNameWarnings: repeats a warning after the deduplication cache overflows', () => {
  const { advice: names, logger } = advice()
  for (let i = 0; i <= 1_000; i++) names.onRegistered(asRouteKey(`a ${i}`), `a ${i}`, {})
  names.onRegistered(asRouteKey('a 0'), 'a 0', {})
  expect(logger.messages.length).toBe(1_002)
})

test('EndpointNameWarnings: agents are warned only about problems that they cannot detect themselves', () => {
  const { advice: names } = advice(['Shop'])
  const text = names.getCaseWarning(asRouteKey('shop'), 'shop')
  expect(text).toContain('differs from Shop by case only')
  expect(names.getCaseWarning(asRouteKey('a b'), 'a b')).toBeUndefined()
})
