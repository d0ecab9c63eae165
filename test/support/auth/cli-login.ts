import { createCliUser } from './cli-user.ts'
import { OpenIdProvider } from './openid-provider.ts'
import { startServer } from '../piko/piko.ts'
import { makeStateDir } from '../piko/state-directory.ts'

const renderForm = (context, form) => {
  context.body = `<!doctype html>${form.replace('</form>', '<button>Confirm</button></form>')}`
}

/**
 * Starts a provider that rotates refresh tokens and a node that publishes it, for a user with an
 * empty home directory. Access tokens are opaque unless `audience` is a URL.
 */
export async function startCliLogin({ audience = 'https://piko.test', clientSecret = '' } = {}) {
  let lifetimeS = 3_600
  const longLived = ['DeviceCode', 'Grant', 'IdToken', 'Interaction', 'RefreshToken', 'Session']
  const provider = await OpenIdProvider.start({
    rotateRefreshToken: true,
    ttl: {
      ...Object.fromEntries(longLived.map((name) => [name, 3_600])),
      AccessToken: () => lifetimeS,
    },
    features: {
      deviceFlow: {
        enabled: true,
        userCodeConfirmSource: renderForm,
        successSource: (context) => void (context.body = 'done'),
      },
      resourceIndicators: {
        getResourceServerInfo: () => ({ scope: '', audience, accessTokenFormat: 'jwt' }),
      },
    },
  })
  // The default polling interval is 5 s.
  provider.provider.on('device_authorization.success', ({ body }) => (body.interval = 1))
  await provider.addClient({
    client_id: 'piko-cli',
    application_type: 'native',
    token_endpoint_auth_method: clientSecret ? 'client_secret_post' : 'none',
    client_secret: clientSecret || undefined,
    redirect_uris: ['http://127.0.0.1/callback'],
    grant_types: [
      'authorization_code',
      'refresh_token',
      'urn:ietf:params:oauth:grant-type:device_code',
    ],
  })
  const mappings = [{ claims: { sub: '{name}' }, listen: ['{name}--*'], connect: ['{name}--*'] }]
  const issuer = { issuer: provider.issuer, audience, mappings }
  const node = await startServer(
    [],
    JSON.stringify({
      upstream: {
        auth: {
          issuers: [{ ...issuer, client_id: 'piko-cli', client_secret: clientSecret || undefined }],
        },
      },
      proxy: { auth: { issuers: [issuer] } },
    }),
  )
  const url = `http://127.0.0.1:${node.addresses.upstream.port}`
  const approve = async (link) => fetch(await provider.logIn(link, 'alice'))
  const user = {
    provider,
    node,
    ...createCliUser(url, makeStateDir(), approve),
    countTokenRequests: () => provider.asked.filter((asked) => asked === '/token').length,
    /** Refreshes the login once, to a token with this lifetime. */
    expireTokenIn: async (seconds: number) => {
      lifetimeS = seconds
      user.ageToken(61)
      await user.openLogin().token()
      lifetimeS = 3_600
    },
  }
  return user
}
