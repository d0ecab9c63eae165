import type { Fields } from '../../http/fields.ts'
import { mayTrail } from '../../http1/body/trailers.ts'
import { isOfForwardServer } from '../access/caller-fields.ts'
import { fieldKind } from '../edge/identity-fields.ts'

/**
 * Filters a client's trailers, removing identity headers and those that are not allowed as
 * trailers.
 */
export function forwardedTrailers(trailers: Readonly<Fields>): Fields {
  const kept: Fields = []
  for (let i = 0; i < trailers.length; i += 2) {
    const name = trailers[i] as string
    const isOrdinary = fieldKind(name) === 'ordinary' && !isOfForwardServer(name)
    if (isOrdinary && mayTrail(name.toLowerCase())) kept.push(name, trailers[i + 1] as string)
  }
  return kept
}
