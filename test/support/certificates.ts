/** Certificates for tests, made by the product itself and written as `meshmq cert` writes them. */
import { rmSync } from 'node:fs'
import path from 'node:path'
import { afterAll } from 'vitest'
import { writeCertificates } from '../../node/cli/local/cert.ts'
import { realDiskFolder } from './place.ts'

export interface Certificate {
  readonly cert: string
  readonly key: string
  readonly ca: string
}

/** A folder with its own CA. It is removed when the test file ends. */
export class TestAuthority {
  readonly folder = realDiskFolder()
  readonly ca = path.join(this.folder, 'ca.pem')

  constructor() {
    afterAll(() => rmSync(this.folder, { recursive: true, force: true }))
  }

  /** Makes a certificate, or renews it. Returns the paths, as the option `tls` of a node takes them. */
  async sign(name = 'node', hosts: readonly string[] = ['127.0.0.1'], days = 365): Promise<Certificate> {
    const [made] = await writeCertificates(this.folder, [{ name, hosts }], days)
    return { cert: made!.cert, key: made!.key, ca: this.ca }
  }
}
