/** The options of a client for TLS. Only Node has them: a browser decides itself whom it trusts. */
import { MeshError } from '../../wire/errors.ts'

/** Certificates and keys are the contents of PEM files, not their paths. */
export interface ClientTlsOptions {
  /** The authorities whose servers the client trusts. Default: those that Node trusts. */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[]
  /** A certificate of the client, for a proxy that asks for one. Nodes do not. */
  readonly cert?: string | Uint8Array
  readonly key?: string | Uint8Array
  /** The name that the certificate of the server must have. Default: the host in its address. */
  readonly servername?: string
  /** False: any certificate is accepted, also one of an attacker. Only for tests. Default true. */
  readonly rejectUnauthorized?: boolean
}

export const CLIENT_TLS_OPTIONS: readonly (keyof ClientTlsOptions)[] = [
  'ca',
  'cert',
  'key',
  'servername',
  'rejectUnauthorized',
]

/** Throws MeshError Validation. */
export function checkClientTls({ ca, cert, key, servername }: ClientTlsOptions): void {
  for (const each of Array.isArray(ca) ? ca : [ca]) checkPem('ca', each)
  checkPem('cert', cert)
  checkPem('key', key)
  if ((cert === undefined) !== (key === undefined)) {
    throw new MeshError('Validation', 'tls.cert and tls.key belong together: give both, or none')
  }
  if (servername !== undefined && typeof servername !== 'string') {
    throw new MeshError('Validation', `tls.servername must be a string, not a ${typeof servername}`)
  }
}

function checkPem(option: string, value: unknown): void {
  if (value === undefined) return
  const text = value instanceof Uint8Array ? new TextDecoder().decode(value) : value
  if (typeof text === 'string' && text.includes('-----BEGIN ')) return
  throw new MeshError(
    'Validation',
    `tls.${option} must be the contents of a PEM file, such as readFileSync('${option}.pem')`,
  )
}
