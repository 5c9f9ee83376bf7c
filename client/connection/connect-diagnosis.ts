/** Explains why a socket never opened, and what the user can check. */

import { errorText } from '../../wire/error-text.ts'
import { prefixOf } from './server-url.ts'

/** Returns a remark to append to an error if the server's path may be a prefix without its final slash. */
export function pathHint(server: string): string {
  return prefixOf(server) === undefined ? "; if the address's path is a proxy's prefix, end it with a slash" : ''
}

export function httpProblem(status: number | undefined): string {
  const answer = `HTTP ${status} in place of a WebSocket`
  switch (status) {
    case 401:
    case 407:
      return `${answer}: a proxy in front of the nodes asks for a user and a password`
    case 403:
      return `${answer}: the node refuses the page that this program runs in (its option \`origins\`), or a proxy refuses the client`
    case 426:
      return `${answer}: the server takes only connections with TLS; write wss://`
    case 502:
    case 504:
      return `${answer}: a proxy answers, and reaches no node behind it`
    case 503:
      return `${answer}: the node takes no more connections, or a proxy has no node behind it`
    default:
      return `${answer}: this is not a meshmq node (a wrong port or path?), or a proxy that passes no WebSockets on`
  }
}

const untrusted =
  'no authority that this program trusts has signed the certificate of the server: name the right one (`tls.ca`, --tls-ca)'

const certificateProblems: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'the certificate of the server has expired',
  CERT_NOT_YET_VALID: 'the certificate of the server is not valid yet: is a clock wrong?',
  DEPTH_ZERO_SELF_SIGNED_CERT: untrusted,
  SELF_SIGNED_CERT_IN_CHAIN: untrusted,
  UNABLE_TO_GET_ISSUER_CERT: untrusted,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: untrusted,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: untrusted,
  CERT_SIGNATURE_FAILURE: untrusted,
}

/** Explains a TLS error, including TLS on only one side. Returns undefined for any other error. */
export function tlsProblem(error: Error & { readonly code?: string }): string | undefined {
  const { code = '', message } = error
  if (Object.hasOwn(certificateProblems, code)) return `${certificateProblems[code]} (${code})`
  // Node's error message already lists the requested host and the certificate's hosts, so it is quoted.
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return `the certificate of the server is for other hosts: ${message}`
  if (/wrong version number|packet length too long/i.test(message))
    return 'the server does not speak TLS; ws:// is needed, or another port'
  return undefined
}

export function networkProblem(error: Error & { readonly code?: string }): string {
  const { code = '' } = error
  const text = errorText(error) || code || 'no connection'
  if (code.startsWith('HPE_')) return `${text}: the server does not speak HTTP; the port is wrong, or wss:// is needed`
  return tlsProblem(error) ?? text
}
