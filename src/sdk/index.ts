/** The Piko SDK, for applications that serve endpoints or connect to them. */
export { Connection } from './connection.ts'
export type {
  ClientLogger,
  ConnectOptions,
  DialOptions,
  Enrollment,
  ListenerStatus,
  ListenOptions,
  TokenSource,
  UrlOption,
} from './connect/connect-options.ts'
export { dial } from './dial.ts'
export type { TlsDialOptions } from './dial.ts'
export { DialledConnection } from './dialled-connection.ts'
export { EndpointAgent } from './endpoint-agent.ts'
export type { EndpointAgentOptions } from './endpoint-agent.ts'
export { endpointConnector } from './endpoint-connector.ts'
export type { EndpointConnector } from './endpoint-connector.ts'
export type { HttpDialOptions } from './endpoint-name.ts'
export { enroll } from './enrollment/enroll.ts'
export type { EnrollOptions } from './enrollment/enroll.ts'
export type { ErrorHandler, FetchHandler, HandlerFacts } from './fetch-handler.ts'
export { forwardPort } from './forward-port.ts'
export type { ForwardPortOptions, LocalPort } from './forward-port.ts'
export type { HeaderOptions, HttpForwardOptions } from './http-forward-options.ts'
export { forward, listen } from './listen.ts'
export type { ForwardOptions } from './listen.ts'
export { Listener } from './listener.ts'
export type {
  CloseOptions,
  ConnectionInjector,
  ConnectionServer,
  ListenerEvents,
} from './listener.ts'
export { PIKO_ERRORS, PikoError } from './connect/piko-error.ts'
export type { PikoErrorCode } from './connect/piko-error.ts'
export { describeRequest } from './request-facts.ts'
export type { RequestFacts } from './request-facts.ts'
export { serve } from './serve.ts'
export type { ServeOptions } from './serve.ts'
