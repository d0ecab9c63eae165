/** The Piko admin SDK, for applications that list connected endpoints and follow cluster events. */
export type { AdminOptions } from './admin-options.ts'
export type {
  Agent,
  Endpoint,
  EndpointDetail,
  MissingNode,
  PikoEvent,
  Tunnel,
} from './documents.ts'
export { events } from './events.ts'
export type { EventFilter, EventOptions } from './events.ts'
export { endpoints, presence } from './presence.ts'
export type { EndpointsOptions, PresenceOptions } from './presence.ts'
export type { ConnectOptions, TokenSource } from '../connect/connect-options.ts'
export { PIKO_ERRORS, PikoError } from '../connect/piko-error.ts'
export type { PikoErrorCode } from '../connect/piko-error.ts'
