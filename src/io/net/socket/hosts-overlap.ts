/** Whether two bind hosts conflict on the same port. */
export function hostsOverlap(left: string, right: string): boolean {
  return covers(left, right) || covers(right, left)
}

function covers(host: string, other: string): boolean {
  if (host === other || (host === 'localhost' && other === '127.0.0.1')) return true
  // Other systems allow a specific address beside the wildcard address.
  if (process.platform !== 'linux') return false
  return host === '' || host === '::' || (host === '0.0.0.0' && !other.includes(':'))
}
