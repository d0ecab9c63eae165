import { CompactSign } from 'jose'
import type { SigningKey } from './token-keys.ts'

const YEAR_S = 365 * 86_400
const TAGGED = '"piko":{"endpoints":["orders"]}'
const UNTAGGED = '"Piko":{"Endpoints":["orders"],"Listen":null,"Connect":null,"TenantID":""}'

/**
 * Payloads in the form that golang-jwt 5.4.0 and PyJWT 2.15.1 write. They are text, because
 * JavaScript would round the large numbers. Each permits only the endpoint `orders`. `sub` and
 * `jti` are what an operator types to revoke the token, and `user` is what access rules see.
 */
export const LIBRARY_TOKENS = [
  {
    name: 'golang-jwt, tagged struct',
    write: (iat, exp) => `{"sub":"ann","exp":${exp},"iat":${iat},"jti":"t1",${TAGGED}}`,
  },
  {
    name: 'golang-jwt, untagged piko claim',
    write: (iat, exp) => `{"sub":"ann","exp":${exp},"iat":${iat},"jti":"t1",${UNTAGGED}}`,
  },
  {
    name: 'golang-jwt, untagged TenantID',
    tenant: 'acme',
    write: (iat, exp) =>
      `{"sub":"ann","exp":${exp},"iat":${iat},"jti":"t1",` +
      '"piko":{"Endpoints":null,"Listen":["orders"],"Connect":["orders"],"TenantID":"acme"}}',
  },
  {
    name: 'golang-jwt, untagged times',
    write: (iat, exp) => `{"sub":"ann","Jti":"t1","Iat":${iat},"Exp":${exp},${UNTAGGED}}`,
  },
  {
    name: 'golang-jwt, untagged struct',
    user: '',
    write: (iat, exp) => `{"Sub":"ann","Jti":"t1","Iat":${iat},"Exp":${exp},${UNTAGGED}}`,
  },
  {
    name: 'golang-jwt, uint64 and UnixMilli',
    sub: '18446744073709551615',
    jti: '1541815603606036481',
    user: '',
    write: (iat, exp) =>
      `{"exp":${exp},"iat":${iat}000,"jti":1541815603606036481,${TAGGED},` +
      '"sub":18446744073709551615}',
  },
  {
    name: 'PyJWT, datetime.now() in Tokyo',
    aheadS: 32_400,
    write: (iat, exp) => `{"sub":"ann","jti":"t1","iat":${iat},"exp":${exp},${TAGGED}}`,
  },
  {
    name: 'PyJWT, time() * 1000',
    write: (iat, exp) => `{"sub":"ann","jti":"t1","iat":${iat}000.456,"exp":${exp},${TAGGED}}`,
  },
  {
    name: 'PyJWT, small integers',
    sub: '17',
    jti: '42',
    user: '',
    write: (iat, exp) => `{"sub":17,"jti":42,"iat":${iat},"exp":${exp},${TAGGED}}`,
  },
  {
    name: 'PyJWT, Snowflake ID and UUID.int',
    sub: '1541815603606036481',
    jti: '329800735698586629295641978511506172918',
    user: '',
    write: (iat, exp) =>
      '{"sub":1541815603606036481,"jti":329800735698586629295641978511506172918,' +
      `"iat":${iat},"exp":${exp},${TAGGED}}`,
  },
].map((row) => Object.assign({ sub: 'ann', jti: 't1', user: 'ann', tenant: '', aheadS: 0 }, row))

/** Signs a row of LIBRARY_TOKENS as its issuer would at the time `nowS`. */
export async function issueToken(key: SigningKey, row, nowS: number, exp = nowS + YEAR_S) {
  return new CompactSign(Buffer.from(row.write(nowS + row.aheadS, exp)))
    .setProtectedHeader({ alg: key.algorithm, typ: 'JWT' })
    .sign(key.privateKey)
}
