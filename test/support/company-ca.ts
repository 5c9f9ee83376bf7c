/** Certificates as a company's own CA makes them: with intermediates, and with all the mistakes that happen there. */
import 'reflect-metadata'
import { KeyObject } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { isIP } from 'node:net'
import path from 'node:path'
import * as x509 from '@peculiar/x509'
import { afterAll } from 'vitest'
import { realDiskFolder } from './place.ts'

const DAY_MS = 24 * 3_600_000
const ecdsa = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }

export interface Issued {
  readonly name: string
  readonly keys: CryptoKeyPair
  readonly pem: string
}

export interface IssueOptions {
  /** Absent: the certificate signs itself. */
  readonly by?: Issued
  readonly isCa?: boolean
  /** The certificate is valid between these days from now. */
  readonly days?: readonly [number, number]
  readonly host?: string
  /** Subject alternative names in place of `host`. */
  readonly altNames?: x509.JsonGeneralNames
  readonly usages?: readonly ('serverAuth' | 'clientAuth')[]
  readonly keys?: CryptoKeyPair
}

export async function issue(name: string, options: IssueOptions = {}): Promise<Issued> {
  const { by, isCa = !by, days = [-30, 365], host = '127.0.0.1', usages = ['serverAuth', 'clientAuth'] } = options
  const keys = options.keys ?? (await crypto.subtle.generateKey(ecdsa, true, ['sign', 'verify']))
  const ofLeaf = [
    new x509.ExtendedKeyUsageExtension(usages.map((usage) => x509.ExtendedKeyUsage[usage])),
    new x509.SubjectAlternativeNameExtension(
      options.altNames ?? [{ type: isIP(host) === 0 ? 'dns' : 'ip', value: host }],
    ),
  ]
  const made = await x509.X509CertificateGenerator.create({
    subject: `CN=${name}`,
    issuer: `CN=${by?.name ?? name}`,
    notBefore: new Date(Date.now() + days[0] * DAY_MS),
    notAfter: new Date(Date.now() + days[1] * DAY_MS),
    publicKey: keys.publicKey,
    signingKey: (by?.keys ?? keys).privateKey,
    signingAlgorithm: ecdsa,
    extensions: isCa ? [new x509.BasicConstraintsExtension(true, undefined, true)] : ofLeaf,
  })
  return { name, keys, pem: `${made.toString('pem')}\n` }
}

export function keyOf({ keys }: Issued): string {
  return String(KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' }))
}

/** A folder for the TLS files of nodes. It is removed when the test file ends. */
export class TlsFiles {
  readonly #folder = realDiskFolder()

  constructor() {
    afterAll(() => rmSync(this.#folder, { recursive: true, force: true }))
  }

  /** Writes or replaces the files of a node. Returns the paths, as its option `tls` takes them. */
  write(name: string, chain: readonly Issued[], cas?: readonly Issued[], clientCas?: readonly Issued[]) {
    const write = (kind: string, text: string) => {
      const file = path.join(this.#folder, `${name}-${kind}.pem`)
      writeFileSync(file, text)
      return file
    }
    const pems = (all: readonly Issued[]) => all.map(({ pem }) => pem).join('')
    const own = { cert: write('cert', pems(chain)), key: write('key', keyOf(chain[0]!)) }
    const clients = clientCas && { clientCa: write('client-ca', pems(clientCas)) }
    return { ...own, ...(cas && { ca: write('ca', pems(cas)) }), ...clients, plain: 'refuse' as const }
  }
}
