/** Lines that Apache's htpasswd 2.4 wrote. */
export const HTPASSWD = {
  /** `-B`, for the password `pass:wört`. */
  ann: 'ann:$2y$05$gGhftRMgpT3/qVdnM7zpgu9FGeArDMM6UvCtG.mwD4T1zgQEhKGZG',
  /** `-B -C 4`, for `secret`. */
  bob: 'bob:$2y$04$eoawfntqNq3F7O5TFuzSJutQCB3r70Idy6lOh3lUgpV77X0wyISZy',
  /** Without `-B`, for `secret`. */
  old: 'old:$apr1$AA3Jqllr$E4lmTRR6WAuClwLyp1xqh1',
}

export function basic(user: string, password: string): { authorization: string } {
  return { authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}` }
}
