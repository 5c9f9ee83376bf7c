/**
 * Keeps this node's level in the replicated memory alarm, and the size of its heap, up to date. A report may be lost, so it
 * is repeated until the state shows it. The alarm of a node that is down ends when the failure detector declares that node lost.
 */
import type { Clock } from '../../raft/index.ts'
import type { MemoryLevel, MemoryStatus } from '../../wire/model/management/memory.ts'
import { every } from '../base/clock.ts'
import type { Logger } from '../logging/logger.ts'
import { type Boot, encodeNodeCommand } from '../machine/index.ts'
import type { Replica } from '../replica/replica.ts'
import { type HeapWatch, WATERMARKS } from './heap-watch.ts'

const CHECK_MS = 1_000

export interface AlarmReporterOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly boot: Boot
  readonly replica: Pick<Replica, 'id' | 'machine' | 'member' | 'membership' | 'ready' | 'role' | 'router'>
  /** Supplies this node's level of the memory alarm. Undefined if this node does not measure its heap. */
  readonly heap: HeapWatch | undefined
}

export class AlarmReporter {
  readonly #options: AlarmReporterOptions
  #loggedLevel: MemoryLevel = 'none'
  #hasReported = false
  #stopChecking: (() => void) | undefined

  constructor(options: AlarmReporterOptions) {
    this.#options = options
  }

  start(): void {
    const { clock, heap, replica } = this.#options
    this.#stopChecking = every(clock, CHECK_MS, () => this.check())
    heap?.start({ queuedMessages: () => replica.machine.memory.queuedMessages(), onLevelChanged: () => this.check() })
  }

  stop(): void {
    this.#stopChecking?.()
    this.#stopChecking = undefined
  }

  check(): void {
    const { boot, heap, replica } = this.#options
    const { machine } = replica
    if (this.#stopChecking === undefined || !replica.ready) return
    if (!this.#hasReported) {
      this.#hasReported = true
      heap?.resume(machine.memory.nodes.get(boot.node) ?? 'none')
    }
    const counted = replica.member === 'voter' ? heap : undefined
    // A learner raises no alarm, but it applies the same long scripts, so the size of its heap counts.
    const heapBytes = replica.member === 'none' ? 0 : Math.floor(heap?.limitBytes ?? 0)
    this.#report(boot, counted?.raisesAlarm ? counted.level : 'none', heapBytes)
    if (replica.role.role === 'leader') this.#forgetFormerVoters()
    this.#logChange()
  }

  status(): MemoryStatus {
    const { heap, replica } = this.#options
    const { level, nodes } = replica.machine.memory
    return {
      ...(heap && { liveBytes: heap.liveBytes, limitBytes: heap.limitBytes }),
      ...(heap?.raisesAlarm && { alarmBytes: Math.round(WATERMARKS.high * heap.limitBytes) }),
      alarm: level,
      raisedBy: [...nodes.keys()].sort(),
    }
  }

  warnings(): string[] {
    const { alarm, raisedBy } = this.status()
    const own = this.#options.heap?.warnings() ?? []
    return alarm === 'none'
      ? own
      : [`the memory alarm is raised by ${raisedBy.join(', ')}: publishes are refused`, ...own]
  }

  #report({ node, bootId }: Boot, level: MemoryLevel, heapBytes: number): void {
    const { id, machine, router } = this.#options.replica
    const isSizeNew = machine.memory.heapBytesOf(node) !== heapBytes
    if (!isSizeNew && (machine.memory.nodes.get(node) ?? 'none') === level) return
    router.offerCommand(
      encodeNodeCommand(id.id, { type: 'memoryMeasured', node, bootId, level, ...(isSizeNew && { heapBytes }) }),
    )
  }

  #forgetFormerVoters(): void {
    const { machine, membership } = this.#options.replica
    if (membership === undefined) return
    const voters = [...membership.voters, ...membership.votersOutgoing]
    for (const boot of machine.sessions.boots()) {
      const isIt = ({ id }: { readonly id: string }) => id === boot.node
      if (voters.some(isIt)) continue
      this.#report(boot, 'none', membership.learners.some(isIt) ? machine.memory.heapBytesOf(boot.node) : 0)
    }
  }

  #logChange(): void {
    const { alarm, raisedBy } = this.status()
    if (alarm === this.#loggedLevel) return
    this.#loggedLevel = alarm
    const { logger } = this.#options
    if (alarm === 'none') logger.warn('the memory alarm has ended: accepting publishes')
    else logger.error('the memory alarm is raised: publishes are refused', { level: alarm, by: raisedBy.join(' ') })
  }
}
