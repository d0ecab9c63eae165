import { wrapText } from '#io/config/describe/wrap.ts'
import { openLog } from '#io/log/json-logger.ts'
import { hasServerCode } from '#sdk/connect/connect-error.ts'
import { PikoError } from '#sdk/connect/piko-error.ts'
import { describeError } from '#std/errors.ts'
import { maskUrls } from '#std/mask-url.ts'
import { type EndpointLogin, getEndpointLogin } from '../contexts/endpoint-login.ts'
import { watchLoginExpiry } from '../contexts/login-expiry.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { isInteractiveStop, waitForStopSignal } from '../stop-signal.ts'
import { Share, ShareError, type ShareOptions } from './share.ts'
import { findShareFlags, formatUrlHint } from './url-hint.ts'

const LOGIN_HELP = `Log in with your company account, or with a token from the node's operator:
  piko login https://piko.example.com

Or try it on this machine: start a node in another terminal, then run piko http.
  piko server --dev`

/** Runs `piko http` or `piko tcp` until a signal stops it. Resolves with the exit code. */
export async function runShare(
  invocation: Parameters<typeof getEndpointLogin>[0],
  options: ShareOptions,
): Promise<number> {
  const { context } = invocation
  context.useBestEffortOutput?.()
  const login = getEndpointLogin(invocation)
  if (login !== undefined) watchLoginExpiry(login.read, context)
  const log = openLog(options.config.log)
  const share = new Share(options, { login, terminal: context, logger: log.logger })
  const stopSignal = waitForStopSignal({ abort: () => share.abort() })
  let shouldRefuseNew = false
  try {
    const signal = await Promise.race([share.run(), stopSignal])
    shouldRefuseNew = isInteractiveStop(signal)
    // End the line on which the terminal echoed ^C.
    if (signal === 'SIGINT' && context.columns !== undefined) context.warn('\n')
    return ExitCode.ok
  } catch (error) {
    if (!(error instanceof PikoError || error instanceof ShareError)) throw error
    if (hasServerCode(error, 'revoked-token')) await login?.discard()
    const urlSource = invocation.source.valueSources.get('connect.url')
    const hasUrl = Boolean(context.env['PIKO_URL']) || urlSource !== 'default'
    const message =
      error instanceof PikoError ? explainFailure(error, login, options, hasUrl) : error.message
    context.warn(`${wrapMessage(`piko: ${message}`, context.columns)}\n`)
    if (urlSource === 'flag' && !share.hasReachedNode && needsUrlHint(error, options))
      context.warn(`\n${formatUrlHint(undefined)}\n`)
    return ExitCode.failure
  } finally {
    await share.stop({ shouldRefuseNew })
    await log.close()
  }
}

/** Only a node rejects a token, and a share's URL already got its hint at startup. */
function needsUrlHint(error: PikoError | ShareError, { config }: ShareOptions): boolean {
  return error.code !== 'unauthorized' && findShareFlags(config.connect.url) === undefined
}

/** Wraps a message to the terminal's width. Indented lines are commands, and stay whole. */
function wrapMessage(message: string, columns: number | undefined): string {
  return message
    .split('\n')
    .flatMap((line) => (!columns || line.startsWith(' ') ? line : wrapText('', line, columns)))
    .join('\n')
}

function explainFailure(
  error: PikoError,
  login: EndpointLogin | undefined,
  { config }: ShareOptions,
  hasUrl: boolean,
): string {
  const url = maskUrls(login?.url ?? config.connect.url)
  const reason = `${error.status === undefined ? '' : `${url}: `}${describeError(error)}`
  const needsLogin = error.code === 'unauthorized' || (error.code === 'unreachable' && !hasUrl)
  const localNote = error.code === 'unreachable' ? ', and no local node is running' : ''
  if (login === undefined)
    return config.connect.token.isSet || !needsLogin
      ? reason
      : `you are not logged in${localNote}.\n\n${LOGIN_HELP}\n\nCause: ${reason}`
  if (hasServerCode(error, 'revoked-token'))
    return `your access to ${url} was revoked, so the login was discarded`
  return error.status === 401 ? `${reason}\nLog in again:\n  piko login ${url}` : reason
}
