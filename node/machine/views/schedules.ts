/** Read-only access to the schedules. */
import { problemOf, schedulesAfter } from '../queries/schedules.ts'
import { View } from './view.ts'

export class SchedulesView extends View {
  readonly get = this.query(({ schedules }, name: string) => schedules.get(name))
  /** All schedules, in the order in which they were made. */
  readonly all = this.query(({ schedules }) => [...schedules])
  readonly after = this.query(schedulesAfter)
  readonly problemOf = this.query(problemOf)

  get count(): number {
    return this.state.schedules.size
  }
}
