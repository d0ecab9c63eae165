/** The endpoint that tests use unless they name another. */
export const ENDPOINT = 'my-endpoint'
