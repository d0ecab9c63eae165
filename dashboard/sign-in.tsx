import type { JSX, TargetedSubmitEvent } from 'preact'
import { useEffect } from 'preact/hooks'
import type { LoginDocument } from '#server/admin/admin-login.ts'
import { useApp, useDocument } from './app.ts'
import { toSentence } from './parts/state.tsx'

/**
 * The sign-in page. Shows single sign-on, a token form or both, depending on the admin port's
 * settings.
 */
export function SignIn(): JSX.Element | null {
  const app = useApp()
  // Refetch the sign-in state, because the session may have expired since the page was loaded.
  useEffect(() => void app.loadSignIn(), [app])
  if (app.signIn.value === undefined) return null
  const { login, takes_tokens: acceptsTokens } = app.signIn.value
  return (
    <div class="sign-in">
      <h1>Sign in</h1>
      {login !== undefined && <Login login={login} />}
      {acceptsTokens && <TokenForm />}
    </div>
  )
}

function Login({ login }: { login: LoginDocument }): JSX.Element {
  if (login.user !== undefined) {
    return (
      <p class="notice" role="alert">
        You are signed in as {login.user}, but lack the claims required by{' '}
        <code>admin.login.read</code>.
      </p>
    )
  }
  const startLogin = (): void =>
    location.assign(`${login.login_url}?page=${encodeURIComponent(location.hash.slice(1))}`)
  return (
    <button type="button" class="strong" onClick={startLogin}>
      Continue with single sign-on
    </button>
  )
}

function TokenForm(): JSX.Element {
  const app = useApp()
  const { failure } = useDocument('/cluster', 2_000)
  const wasRejected = app.api.token.value !== ''
  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    const token = new FormData(event.currentTarget).get('token')
    app.setToken(typeof token === 'string' ? token.trim() : '')
  }
  return (
    <form onSubmit={submit}>
      <p>
        Enter a token with read access that is valid for the nodes’ <code>admin.auth</code>{' '}
        settings. To make changes, the token needs the claim <code>piko.admin: write</code>. Scoped
        tokens are for the CLI and the API only.
      </p>
      <label for="token">Token</label>
      <input
        id="token"
        name="token"
        type="password"
        autoComplete="off"
        spellcheck={false}
        required
        ref={(input) => input?.focus()}
      />
      {wasRejected && (
        <p class="notice" role="alert">
          {toSentence(`The node rejected the token: ${failure?.message ?? ''}`)}
        </p>
      )}
      <button type="submit" class="strong">
        Sign in
      </button>
      <p class="label">The token is stored only in this tab, until you close it.</p>
    </form>
  )
}
