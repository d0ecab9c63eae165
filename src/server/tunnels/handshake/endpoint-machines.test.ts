import { expect, test } from 'vitest'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { EndpointMachines } from './endpoint-machines.ts'

const ORDERS = asRouteKey('orders')

test('EndpointMachines: when a second machine serves an endpoint, logs one message and warns the agent', () => {
  const logger = new RecordingLogger()
  const machines = new EndpointMachines(logger)
  machines.opened(ORDERS, { name: 'vm1' }, {})
  machines.opened(ORDERS, { name: 'vm1' }, {})
  expect(machines.buildHeader(ORDERS, { name: 'vm1' })).toEqual({})
  expect(machines.buildHeader(ORDERS, { name: 'vm2' })).toEqual({ 'x-piko-other-machines': '1' })
  expect(logger.entries).toEqual([])
  machines.opened(ORDERS, { name: 'vm2' }, { 'endpoint-id': 'orders' })
  machines.opened(ORDERS, { name: 'vm3' }, { 'endpoint-id': 'orders' })
  expect(logger.entries).toMatchObject([
    { level: 'info', fields: { 'endpoint-id': 'orders', machines: 'vm2, vm1' } },
  ])
})

test('EndpointMachines: a machine whose tunnels have all closed no longer counts as serving the endpoint', () => {
  const machines = new EndpointMachines(new RecordingLogger())
  const closes = [1, 2].map(() => machines.opened(ORDERS, { name: 'vm1' }, {}))
  closes[0]?.()
  expect(machines.buildHeader(ORDERS, { name: 'vm2' })).toEqual({ 'x-piko-other-machines': '1' })
  closes[1]?.()
  expect(machines.buildHeader(ORDERS, { name: 'vm2' })).toEqual({})
})
