import { Socket } from 'node:net'

/** Node 22 and later do not have the slow path that `primeSocketConstructor` avoids. */
export const NEEDS_PRIMING = Number.parseInt(process.versions.node) < 22

/** Enough calls for V8 to start collecting type feedback, and then to give up on it. */
const SHAPE_COUNT = 32

/**
 * Works around a V8 slow path in Node 20. The Socket constructor copies its options with a spread
 * and then adds properties. While that spread has seen only a few shapes, V8 gives every copy new
 * hidden classes, so each new connection misses dozens of inline caches and evicts other entries.
 * Once it has seen many shapes, V8 uses a generic copy whose hidden classes are shared.
 */
export function primeSocketConstructor(): void {
  if (!NEEDS_PRIMING) return
  for (let i = 0; i < SHAPE_COUNT; i++) new Socket({ [`shape${i}`]: true }).destroy()
}
