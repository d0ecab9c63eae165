import { AccessLog } from '#io/log/access-log.ts'
import { openLog } from '#io/log/json-logger.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import { RequestMetrics } from '#io/metrics/request-metrics.ts'
import type { Benchmark } from './benchmark.ts'

const ALL_HEADERS = { allowList: [], blockList: [] }

const RESPONSE_HEADERS = Object.entries({
  Server: 'nginx/1.22.1',
  Date: 'Sun, 06 Nov 1994 08:49:37 GMT',
  'Content-Type': 'text/plain',
  'Content-Length': '100',
  ETag: '"6549d0f1-64"',
}).flat()

/** Measures formatting an access log line. The log writer's buffering and I/O are not included. */
const accessLog: Benchmark = {
  name: 'write a line of the access log',
  run(count) {
    let characters = 0
    const destination = {
      write(line: string) {
        characters += line.length
      },
    }
    const { logger } = openLog({ level: 'info', format: 'json', subsystems: [] }, destination)
    const log = new AccessLog(logger.child('proxy.access'), {
      disable: false,
      level: 'info',
      maxLineBytes: 16_384,
      requestHeaders: ALL_HEADERS,
      responseHeaders: ALL_HEADERS,
    })
    for (let done = 0; done < count; done += 1) {
      log.write({
        proto: 'HTTP/1.1',
        method: 'GET',
        host: 'my-endpoint.piko.example.com',
        target: `/items/${done & 1_023}`,
        requestHeaders: ['Host', 'my-endpoint.piko.example.com', 'Accept', '*/*'],
        responseHeaders: RESPONSE_HEADERS,
        status: 200,
        durationMs: (done & 4_095) / 1_000,
        requestBytes: 120,
        responseBytes: 100,
        endpointId: 'my-endpoint',
        clientAddress: '10.0.0.9',
        upstream: '10.0.0.7:51234',
        requestId: '0123456789abcdef',
      })
    }
    return characters
  },
}

const metrics: Benchmark = {
  name: 'count a request in the metrics',
  run(count) {
    const counters = new RequestMetrics(new Metrics(), 'piko_proxy').scope()
    for (let done = 0; done < count; done += 1) {
      counters.recordStarted()
      counters.recordFinished({
        method: 'GET',
        status: 200,
        durationMs: done & 15,
        requestBytes: 0,
        responseBytes: 100,
      })
    }
    return count
  },
}

export const benchmarks: readonly Benchmark[] = [accessLog, metrics]
