import { onTestFinished } from 'vitest'
import { HttpService } from './http-service.ts'

/** A service whose responses come when the test wants: `/slow` waits for `release`. */
export async function startHeldService(): Promise<{ service: HttpService; release: () => void }> {
  let release = (): void => {}
  const released = new Promise<void>((resolve) => (release = resolve))
  const service = await HttpService.start(async (request, response) => {
    if (request.url === '/slow') await released
    response.end('served')
  })
  onTestFinished(async () => service.close())
  return { service, release }
}
