/**
 * Prepares a node's process for faults: the file shim, a clock of its own, a small disk or heap. Each is used only if a nemesis
 * needs it, so that all other runs test nodes as users run them.
 */
import type { ChildProcess } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import path from 'node:path'
import { beginFileFault, sendToShim } from '../files/control.ts'
import { fakeClockLaunch, setFakeClock } from '../files/fake-clock.ts'
import { shimLaunch } from '../files/launch.ts'
import { rollBack } from '../files/roll-back.ts'
import { mountSmallDisk } from '../files/small-disk.ts'
import type { EndFileFault, FileFault, LaunchNeeds, Totals } from '../nemesis.ts'
import { builtModule } from '../own-files.ts'
import type { Random } from '../random.ts'
import type { NodePlan } from './layout.ts'

/** Time limit for the shim to confirm that its file faults are cleared. */
const SHIM_MS = 2_000

export class NodeLaunch {
  /** Arguments for Node.js itself. */
  readonly nodeArgs: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly #plan: NodePlan
  readonly #needs: LaunchNeeds
  readonly #random: Random
  /** The file from which libfaketime reads the time. */
  readonly #clockFile: string
  #clock = { offsetMs: 0, rate: 1, setAt: 0 }
  #startedAt = 0
  #unmount = async () => {}
  #closed: Promise<void> | undefined

  constructor(plan: NodePlan, needs: LaunchNeeds, random: Random) {
    this.#plan = plan
    this.#needs = needs
    this.#random = random
    this.#clockFile = path.join(path.dirname(plan.log), `${plan.id}.clock`)
    const shim = needs.shim ? shimLaunch(plan, builtModule('files/shim')) : { args: [], env: {} }
    const clock = needs.fakeClock ? fakeClockLaunch(this.#clockFile) : { env: {} }
    const heapMib = needs.heapsMib?.[(Number(plan.id.slice(1)) - 1) % needs.heapsMib.length]
    this.nodeArgs = [...shim.args, ...(heapMib === undefined ? [] : [`--max-old-space-size=${heapMib}`])]
    this.env = { ...shim.env, ...clock.env }
  }

  /** Prepares what the node's faults need. Call it before the node's first start. */
  async prepare(): Promise<void> {
    const { dataDir, id, log } = this.#plan
    if (this.#needs.smallDisk === undefined) return
    const folder = path.join(path.dirname(log), 'disks')
    mkdirSync(folder, { recursive: true })
    const image = path.join(folder, `${id}.ext4`)
    this.#unmount = await mountSmallDisk({ image, directory: dataDir, bytes: this.#needs.smallDisk })
  }

  /** Call this right before each start: libfaketime applies a clock's rate from the start on. */
  starting(): void {
    this.#startedAt = Date.now()
    if (this.#needs.fakeClock) this.#writeClock()
  }

  /**
   * Sets the offset of the node's clock, and the rate at which the clock runs from now on. Earlier settings are
   * replaced.
   */
  setClock(offsetMs: number, rate: number): void {
    if (!this.#needs.fakeClock) throw new Error(`${this.#plan.id} has no clock of its own`)
    this.#clock = { offsetMs, rate, setAt: Date.now() }
    this.#writeClock()
  }

  get hasShim(): boolean {
    return this.#needs.shim === true
  }

  async breakFiles(child: ChildProcess | undefined, fault: FileFault): Promise<EndFileFault> {
    if (!this.hasShim || child === undefined) return async () => undefined
    return beginFileFault(child, fault)
  }

  /** Sets the clock back to the machine's time and clears the file faults. */
  async heal(child: ChildProcess | undefined): Promise<void> {
    if (this.#needs.fakeClock) this.setClock(0, 1)
    if (this.hasShim && child !== undefined) await sendToShim(child, { type: 'clear' }, SHIM_MS)
  }

  /** Undoes writes that were not synced. The node's process must be gone. */
  rollBack(): Totals {
    const { dataDir, journal } = this.#plan
    return rollBack({ dataDir, journal, random: this.#random })
  }

  /** Unmounts the small disk. The node's process must be gone or about to end. */
  close(): Promise<void> {
    this.#closed ??= this.#unmount()
    return this.#closed
  }

  #writeClock(): void {
    const { offsetMs, rate, setAt } = this.#clock
    const driftedMs = (rate - 1) * (Date.now() - setAt)
    setFakeClock(this.#clockFile, { offsetMs: offsetMs + driftedMs, rate, startedAt: this.#startedAt })
  }
}
