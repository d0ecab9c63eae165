import type { JSX, TargetedSubmitEvent } from 'preact'
import type { LoginDocument } from '#server/admin/admin-login.ts'
import { useApp, useDocument } from './app.ts'
import { Command } from './parts/command.tsx'
import { toSentence } from './parts/state.tsx'

const TOKEN_COMMAND =
  'piko token create --key-file piko/admin.pem --sub "$(whoami)" --admin write --expires-in 720h'

/**
 * The sign-in page. Shows single sign-on, a token form or both, depending on the admin port's
 * settings.
 */
export function SignIn(): JSX.Element | null {
  const app = useApp()
  if (app.signIn.value === undefined) return null
  const { login, takes_tokens: acceptsTokens } = app.signIn.value
  return (
    <div class="sign-in">
      <h1>Sign in</h1>
      {app.dialog.value !== undefined && (
        <p>Your open form returns in this tab after you sign in.</p>
      )}
      {login !== undefined && <Login login={login} />}
      {acceptsTokens && <TokenForm />}
    </div>
  )
}

function Login({ login }: { login: LoginDocument }): JSX.Element {
  const { dialog } = useApp()
  if (login.user !== undefined) {
    return (
      <p class="notice" role="alert">
        You are signed in as {login.user}, but lack the claims required by{' '}
        <code>admin.login.read</code>.
      </p>
    )
  }
  const startLogin = (): void => {
    const url = `${login.login_url}?page=${encodeURIComponent(location.hash.slice(1))}`
    // Leaving this tab would discard the input of its open form.
    if (dialog.value === undefined) location.assign(url)
    else window.open(url, '_blank', 'noopener')
  }
  return (
    <button type="button" class="strong" onClick={startLogin}>
      Continue with single sign-on
    </button>
  )
}

/** The same for every installation, because anyone who can reach the port sees it. */
function TokenHelp(): JSX.Element {
  return (
    <>
      <p>
        If you used <code>piko init</code>, a token is in <code>piko/admin.token</code>, in the
        directory where you ran it. To create another one, run this there:
      </p>
      <Command text={TOKEN_COMMAND} />
      <p class="label">
        Any other token must be valid for the nodes’ <code>admin.auth</code> settings and have read
        access. To make changes, it needs the claim <code>piko.admin: write</code>. Scoped tokens
        are for the CLI and the API only.
      </p>
    </>
  )
}

function TokenForm(): JSX.Element {
  const app = useApp()
  const { failure } = useDocument('/cluster', 2_000)
  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    const token = new FormData(event.currentTarget).get('token')
    app.setToken(typeof token === 'string' ? token.trim() : '')
  }
  return (
    <form onSubmit={submit}>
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
      {app.api.token.value !== '' && failure !== undefined && (
        <p class="notice" role="alert">
          {toSentence(`Sign-in failed: ${failure.message}`)}
        </p>
      )}
      <button type="submit" class="strong">
        Sign in
      </button>
      <p class="label">The token is stored only in this tab, until you close it.</p>
      <TokenHelp />
    </form>
  )
}
