/** Read-only access to the memory alarm. */
import type { MemoryLevel } from '../../../wire/model/management/memory.ts'
import { memoryShares } from '../memory-shares.ts'
import { View } from './view.ts'

export class MemoryView extends View {
  readonly shares = this.query(memoryShares)

  get level(): MemoryLevel {
    return this.state.memory.level
  }

  /** The level of each node that has raised the alarm. */
  get nodes(): ReadonlyMap<string, MemoryLevel> {
    return this.state.memory.nodes
  }
}
