/** The address and credentials of one side of a migration. No error in this file quotes a URL, which may hold a password. */
import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { type ConnectionOptions, rootCertificates } from 'node:tls'
import { MeshError } from '../../../wire/errors.ts'

export interface TlsFiles {
  readonly tlsCa?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
}

export interface Endpoint {
  /** Names the side in messages, such as `the source old:6379`. */
  readonly label: string
  /** `host:port`. */
  readonly address: string
  readonly host: string
  readonly port: number
  readonly tls: ConnectionOptions | undefined
  /** The arguments of AUTH. Empty without a login. */
  readonly login: readonly string[]
  readonly passwordVariable: string
  /** Undefined stands for all databases. */
  readonly database: number | undefined
}

export function endpointOf(side: 'FROM' | 'TO', text: string, files: TlsFiles): Endpoint {
  const passwordVariable = `MESHMQ_${side}_PASSWORD`
  const invalid = new MeshError(
    'Validation',
    `${side} must be a URL such as redis://HOST:6379 or rediss://USER@HOST:6379/0, without a query. Percent-encode special characters in a password, or set ${passwordVariable}`,
  )
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url === undefined || !/^rediss?:$/.test(url.protocol) || url.hostname === '') throw invalid
  if (!/^\/?\d{0,9}$/.test(url.pathname) || url.search !== '' || url.hash !== '') throw invalid
  let [user, password] = ['', '']
  try {
    user = decodeURIComponent(url.username)
    password = decodeURIComponent(url.password) || (process.env[passwordVariable] ?? '')
  } catch {
    throw invalid
  }
  const [host, port] = [url.hostname.replace(/^\[|\]$/g, ''), Number(url.port || 6379)]
  const address = `${url.hostname}:${port}`
  return {
    label: `the ${side === 'FROM' ? 'source' : 'destination'} ${address}`,
    address,
    host,
    port,
    tls: url.protocol === 'rediss:' ? tlsOf(host, files) : undefined,
    login: user !== '' ? [user, password] : password !== '' ? [password] : [],
    passwordVariable,
    database: url.pathname.length > 1 ? Number(url.pathname.slice(1)) : undefined,
  }
}

function tlsOf(host: string, { tlsCa, tlsCert, tlsKey }: TlsFiles): ConnectionOptions {
  if ((tlsCert === undefined) !== (tlsKey === undefined))
    throw new MeshError('Validation', 'give both --tls-cert and --tls-key, or neither')
  return {
    // Hosted services choose the certificate by the server name.
    ...(isIP(host) === 0 && { servername: host }),
    ...(tlsCa !== undefined && { ca: [...rootCertificates, readFileSync(tlsCa, 'utf8')] }),
    ...(tlsCert !== undefined && { cert: readFileSync(tlsCert), key: readFileSync(tlsKey!) }),
  }
}
