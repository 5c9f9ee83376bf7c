/** Lists, adds and removes virtual hosts. */

import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { VirtualHostContents, VirtualHostRow } from '../../wire/frames/queries.ts'
import { type VirtualHostMetadata, virtualHostMetadataProblem } from '../../wire/model/management/metadata.ts'
import { ROOT_HOST, virtualHostProblem } from '../../wire/model/virtual-host.ts'
import type { Settings } from '../base/connect-options.ts'
import { defined, rejectUnknown } from '../base/options.ts'
import type { Session } from '../session.ts'

/** A virtual host, as `admin.virtualHosts` lists it. */
export interface VirtualHost extends VirtualHostRow {}

/** Options of `admin.addVirtualHost`. */
export interface AddVirtualHostOptions {
  /**
   * With `true`, existing queues and exchanges whose names begin with the virtual host's name and a dot become part of
   * the virtual host. Default false.
   */
  readonly adopt?: boolean | undefined
  /** The metadata fields to set. They are also set on an existing virtual host, including `/`. */
  readonly metadata?: VirtualHostMetadata | undefined
  /** Aborts the call with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

/** Options of `admin.removeVirtualHost`. */
export interface RemoveVirtualHostOptions {
  /** With `true`, first deletes the virtual host's queues, streams, exchanges and messages. Default false. */
  readonly force?: boolean | undefined
  /**
   * With `true` the virtual host's queues and exchanges are kept, and belong to the default virtual host `/` under
   * their full names. This reverses `adopt`. Default false.
   */
  readonly keep?: boolean | undefined
  /** Aborts the call with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

export class VirtualHosts {
  readonly #session: Session
  readonly #timeoutMs: number

  constructor(session: Session, { publishTimeoutMs }: Settings) {
    this.#session = session
    this.#timeoutMs = publishTimeoutMs
  }

  async list(signal: AbortSignal | undefined): Promise<VirtualHost[]> {
    return (await this.#session.queries.ask('virtualHosts', { consistent: true }, { signal })) as VirtualHost[]
  }

  async add(virtualHost: string, options: AddVirtualHostOptions | undefined): Promise<void> {
    rejectUnknown('addVirtualHost', options, ['adopt', 'metadata', 'signal'], 'second')
    const { adopt = false, metadata, signal } = options ?? {}
    if (metadata === undefined || virtualHost !== ROOT_HOST) checkVirtualHost(virtualHost)
    // The cluster accepts such a name, since definitions from RabbitMQ or from an earlier release may have it.
    if (virtualHost.trim() === '') throw new MeshError('Validation', 'the name of the virtual host has only spaces')
    if (metadata !== undefined) {
      const problem = virtualHostMetadataProblem(metadata)
      if (problem !== undefined) throw new MeshError('Validation', problem)
    }
    await this.#command(
      { type: 'addVirtualHost', virtualHost, adopt, ...(metadata && { metadata: defined(metadata) }) },
      signal,
    )
  }

  async remove(virtualHost: string, options: RemoveVirtualHostOptions | undefined): Promise<void> {
    rejectUnknown('removeVirtualHost', options, ['force', 'keep', 'signal'], 'second')
    const { force = false, keep = false, signal } = options ?? {}
    checkVirtualHost(virtualHost)
    if (force && keep) throw new MeshError('Validation', 'force and keep exclude each other')
    if (force) await this.#empty(virtualHost, signal)
    await this.#command({ type: 'removeVirtualHost', virtualHost, keep }, signal)
  }

  /**
   * Deletes the queues, streams and exchanges of a virtual host, one page of its listing at a time. Gives up if clients
   * declare new ones as fast as they are deleted; the removal of the virtual host then fails.
   */
  async #empty(name: string, signal: AbortSignal | undefined): Promise<void> {
    for (let before = Number.POSITIVE_INFINITY; ;) {
      const query = this.#session.queries.ask('virtualHosts', { name, consistent: true }, { signal })
      const { queues, streams = [], exchanges, total, obstacle } = (await query) as VirtualHostContents
      if (obstacle !== undefined)
        throw new MeshError('Precondition', `cannot remove the virtual host '${name}': ${obstacle}`)
      if (total === 0 || total >= before) return
      before = total
      const deletions = await Promise.allSettled([
        ...queues.map((queue) => this.#command({ type: 'deleteQueue', queue }, signal)),
        ...streams.map((stream) => this.#command({ type: 'deleteStream', stream }, signal)),
        ...exchanges.map((exchange) => this.#command({ type: 'deleteExchange', exchange }, signal)),
      ])
      // A dead-letter queue cannot be deleted while other queues use it (Precondition). Ignore that error, because the
      // next iteration deletes the queue after the others are gone.
      const failure = deletions.find((each) => each.status === 'rejected' && !isHarmless(each.reason))
      if (failure?.status === 'rejected') throw failure.reason
    }
  }

  async #command(command: ControlCommand, signal: AbortSignal | undefined): Promise<void> {
    await this.#session.publisher.command(command, this.#timeoutMs, undefined, signal)
  }
}

export function checkVirtualHost(name: unknown): void {
  const problem = typeof name === 'string' ? virtualHostProblem(name) : 'the name of the virtual host must be a string'
  if (problem !== undefined) throw new MeshError('Validation', problem)
}

function isHarmless(error: unknown): boolean {
  return error instanceof MeshError && (error.code === 'NotFound' || error.code === 'Precondition')
}
