/**
 * The node's TLS certificate. Its files are polled, so that it can be renewed while the node runs. Open connections
 * keep the old certificate.
 *
 * A renewal writes several files one after the other. New files are used once they match each other and pass every
 * check that the files in use pass (handshake-checks.ts). Until then the node keeps the old certificate.
 */

import type { Clock } from '../../../raft/index.ts'
import { counted } from '../../../wire/counted.ts'
import type { TlsConfig } from '../../config/config.ts'
import type { Logger } from '../../logging/logger.ts'
import type { Authorities } from './chain.ts'
import {
  type CheckedCredentials,
  type Credentials,
  checkCredentials,
  readCredentials,
  type TlsContents,
} from './credentials.ts'
import { checkAsClient, findRegression } from './handshake-checks.ts'

const POLL_MS = 1_000
const DAY_MS = 24 * 3_600_000
const WARN_DAYS = 14

export interface CertificatesOptions {
  readonly clock: Clock
  readonly wallNow: () => number
  readonly logger: Logger
  /** The URL under which members and clients reach this node. Absent if host names are not checked. */
  readonly url?: string | undefined
  /** Whether the node dials other members, and so presents a client certificate. */
  readonly hasPeers?: boolean
}

interface InUse extends CheckedCredentials {
  /** The contents of the certificate, key and CA files as they were read, to detect a change at the next poll. */
  readonly read: TlsContents
  /** Why other members would reject this certificate when the node dials them. Undefined if they would accept it. */
  readonly clientProblem: string | undefined
}

export class Certificates {
  readonly #files: TlsConfig
  readonly #options: CertificatesOptions
  #inUse: InUse
  /** Why the files were unusable at the last poll. */
  #fault: string | undefined
  /** Why the certificate files are unusable, once the same reason has persisted for two polls. */
  #lastingFault: string | undefined
  #cancelTimer = () => {}
  #isStopped = false

  readonly #onChange: (() => void)[] = []

  /** Rejects with MeshError `Validation` if the files cannot be used. */
  static async open(files: TlsConfig, options: CertificatesOptions): Promise<Certificates> {
    const read = await readCredentials(files)
    return new Certificates(files, options, await prepare(read, checkCredentials(files, read), options))
  }

  private constructor(files: TlsConfig, options: CertificatesOptions, inUse: InUse) {
    this.#files = files
    this.#options = options
    this.#inUse = inUse
  }

  get current(): Credentials {
    return this.#inUse.credentials
  }

  /** Undefined without the option `clientCa`. */
  get authorities(): Authorities | undefined {
    return this.#inUse.authorities
  }

  /** The earliest expiry date of the node's certificate and of the CA certificates that it depends on. */
  get ends(): Date {
    return new Date(Math.min(...this.#inUse.expiries.map(({ date }) => date.getTime())))
  }

  /** Whether plaintext connections are also accepted and dialed. */
  get plain(): TlsConfig['plain'] {
    return this.#files.plain
  }

  onChange(callback: () => void): void {
    this.#onChange.push(callback)
  }

  start(): void {
    this.#cancelTimer = this.#options.clock.setTimer(POLL_MS, () => void this.#poll())
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelTimer()
  }

  warnings(): string[] {
    const warnings: string[] = []
    const { clientProblem, expiries } = this.#inUse
    for (const { what, date } of expiries) {
      const days = Math.floor((date.getTime() - this.#options.wallNow()) / DAY_MS)
      if (days >= WARN_DAYS) continue
      const when = days < 0 ? 'has expired' : `expires in ${counted(days, 'day')}`
      warnings.push(`${what} ${when} (${date.toISOString().slice(0, 10)}): renew it`)
    }
    if (clientProblem !== undefined) warnings.push(`the certificate in ${this.#files.cert} ${clientProblem}`)
    if (this.#lastingFault !== undefined) {
      warnings.push(`the new certificate cannot be used, and the old one stays in use: ${this.#lastingFault}`)
    }
    return warnings
  }

  async #poll(): Promise<void> {
    let fault: string | undefined
    try {
      const found = await readCredentials(this.#files)
      if (!isSame(found, this.#inUse.read)) await this.#replace(found)
    } catch (error) {
      fault = (error as Error).message
    }
    if (this.#isStopped) return
    this.#recordFault(fault)
    this.start()
  }

  async #replace(found: TlsContents): Promise<void> {
    const { logger, url } = this.#options
    const renewed = checkCredentials(this.#files, found)
    const problem = await findRegression(this.#inUse, renewed, url)
    if (problem !== undefined) throw new Error(`the certificate in ${this.#files.cert} ${problem}`)
    this.#inUse = await prepare(found, renewed, this.#options)
    logger.info('the node uses a new certificate', { file: this.#files.cert, ends: this.ends })
    for (const callback of this.#onChange) callback()
  }

  /**
   * Records why the certificate files are unusable, if they are. The reason is logged only once two polls in a row have
   * found it, because a poll may read the files while they are being replaced.
   */
  #recordFault(fault: string | undefined): void {
    const lasts = fault === this.#fault ? fault : undefined
    if (lasts !== undefined && lasts !== this.#lastingFault) {
      this.#options.logger.error('the new certificate cannot be used, and the old one stays in use', { why: lasts })
    }
    this.#fault = fault
    this.#lastingFault = lasts
  }
}

async function prepare(
  read: TlsContents,
  checked: CheckedCredentials,
  { hasPeers }: CertificatesOptions,
): Promise<InUse> {
  const problem = hasPeers ? await checkAsClient(checked) : undefined
  // Problems with the validity dates are not recorded: a certificate that is not valid yet will become valid, and
  // expiry has its own warning.
  return { ...checked, read, clientProblem: problem?.isOfDates ? undefined : problem?.text }
}

function isSame(one: TlsContents, other: TlsContents): boolean {
  return one.cert === other.cert && one.key === other.key && one.ca === other.ca && one.clientCa === other.clientCa
}
