import { expect, onTestFinished } from 'vitest'
import { RawService } from '../http/raw-service.ts'
import { errorResponse, startService, type ExchangeCases } from './exchange-case.ts'
import { WEBSOCKET } from './exchange-client.ts'
import { echoes, withEcho } from './websocket-cases.ts'

/**
 * On a busy machine this may expire before the service gets the request, so no case waits for that.
 */
export const SHORT = '50ms'

const TIMEOUT = errorResponse(504, 'upstream timeout')

/** For nodes with a short `proxy.timeout`. */
export const NODE_TIMEOUT_CASES: ExchangeCases = {
  'a service that exceeds proxy.timeout causes a 504': async ({ get, service }) => {
    expect(await get()).toMatchObject(TIMEOUT)
    await service.ended()
  },

  'an open WebSocket outlives every timeout': async ({ serve, send, get }) => {
    await serve(withEcho(await startService(() => {})), ['--timeout', SHORT])
    let client = send(WEBSOCKET)
    while ((await client.head()).status === 504) client = send(WEBSOCKET)
    expect(await get()).toMatchObject(TIMEOUT)
    await echoes(client, 'ping')
  },
}

/** For nodes with a short `proxy.http.read_timeout`. */
export const READ_TIMEOUT_CASES: ExchangeCases = {
  'a client that stalls in the middle of its body gets a 408': async ({ send }) => {
    const client = send('POST', { 'content-length': '10' })
    client.sender.write('half')
    expect((await client.response()).status).toBe(408)
  },
}

export const AGENT_TIMEOUT_CASES: ExchangeCases = {
  'a service that exceeds the agent timeout causes a 504': async ({ serve, get }) => {
    const service = await RawService.start()
    onTestFinished(async () => service.close())
    await serve(service, ['--timeout', SHORT])
    expect(await get()).toMatchObject(TIMEOUT)
    await service.ended()
  },
}
