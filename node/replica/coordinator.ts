/**
 * This node's part in the coordination of Kafka consumer groups, whose state is in the machine. Heartbeats are not
 * written to the log one by one: the node reports once a second which members have sent it heartbeats. It also wakes
 * the requests that wait for a change of their group.
 */
import type { Clock } from '../../raft/index.ts'
import { HEARTBEAT_REPORT_MS } from '../../wire/model/consumer-group.ts'
import { encodeNodeCommand, type Machine } from '../machine/index.ts'
import type { Router } from './router.ts'

export interface CoordinatorOptions {
  readonly clock: Clock
  readonly group: number
  readonly machine: Pick<Machine, 'consumerGroups'>
  readonly router: Pick<Router, 'offerCommand'>
}

export class Coordinator {
  readonly #options: CoordinatorOptions
  /**
   * The Kafka group members whose heartbeats have not reached the state machine yet. A member maps to undefined until
   * it is first reported. From then on it maps to its old heartbeat time in the state machine. A change of that time
   * shows that the report was applied.
   */
  readonly #heard = new Map<number, number | undefined>()
  readonly #watchers = new Map<string, Set<() => void>>()
  #cancelReport: (() => void) | undefined
  #isStopped = false

  constructor(options: CoordinatorOptions) {
    this.#options = options
  }

  hear(member: number): void {
    this.#heard.set(member, undefined)
    this.#reportLater()
  }

  watch(group: string, onChange: () => void): () => void {
    const watchers = this.#watchers.getOrInsertComputed(group, () => new Set())
    watchers.add(onChange)
    return () => {
      if (watchers.delete(onChange) && watchers.size === 0) this.#watchers.delete(group)
    }
  }

  wake(group: string): void {
    for (const onChange of this.#watchers.get(group) ?? []) onChange()
  }

  /** Called when a checkpoint was installed, since that skips the effects that would wake the waiting requests. */
  wakeAll(): void {
    for (const group of this.#watchers.keys()) this.wake(group)
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelReport?.()
  }

  #reportLater(): void {
    if (!this.#isStopped) this.#cancelReport ??= this.#options.clock.setTimer(HEARTBEAT_REPORT_MS, () => this.#report())
  }

  /**
   * Reports to the leader which Kafka group members have sent heartbeats. A report may be lost, so a member is reported
   * again until the state machine shows a newer heartbeat time for that member.
   */
  #report(): void {
    const { group, machine, router } = this.#options
    this.#cancelReport = undefined
    for (const [member, reportedMs] of this.#heard) {
      const heardMs = machine.consumerGroups.memberHeardMs(member)
      if (heardMs === undefined || heardMs !== (reportedMs ?? heardMs)) this.#heard.delete(member)
      else this.#heard.set(member, heardMs)
    }
    if (this.#heard.size === 0) return
    router.offerCommand(encodeNodeCommand(group, { type: 'membersHeard', members: [...this.#heard.keys()] }))
    this.#reportLater()
  }
}
