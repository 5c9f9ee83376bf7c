/** The buttons that redrive or delete many dead letters: whole groups by origin and reason, or chosen ones. */
import type { Client, LocatedDeadLetterCount } from '../../client/browser.ts'
import {
  type DeadLetterRef,
  deadLetterRefOf,
  type Step,
  stepsToDelete,
  stepsToRedrive,
} from '../../client/chosen-dead-letters.ts'
import { groupsOf } from '../../wire/collections/groups-of.ts'
import { count, counted } from '../format.ts'
import { unlessNotFound } from '../not-found.ts'
import { Action, failAfter } from '../parts/action.tsx'
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'
import { readDeadLetters } from './dead-letter-pages.ts'

export type Choice =
  { readonly groups: readonly LocatedDeadLetterCount[] } | { readonly letters: readonly DeadLetterRef[] }

/** The most queues of origin that a dialog looks up. */
const ORIGINS_CHECKED_MAX = 50

interface DeadLetterActionsProps {
  readonly choice: Choice
  /** Follows the verb on the buttons, such as `3 selected`. */
  readonly subject?: string | undefined
  /** The error or the search that has chosen them, for the dialogs. */
  readonly about?: string | undefined
  /** The dead-letter queues from which nothing may be deleted. */
  readonly isProtected: (queue: string) => boolean
  readonly onEnd: () => void
}

export function DeadLetterActions({ choice, subject = '', about, isProtected, onEnd }: DeadLetterActionsProps) {
  const client = useClient()
  const may = useMay()
  const items = 'groups' in choice ? choice.groups : choice.letters
  const total = 'groups' in choice ? choice.groups.reduce((sum, { messages }) => sum + messages, 0) : items.length
  const [origins, holders] = [
    new Set(items.map(({ queue }) => queue)),
    new Set(items.map((each) => each.deadLetterQueue)),
  ]
  const [origin] = origins
  const from = origins.size === 1 ? origin : counted(origins.size, 'queue')
  const letters =
    'groups' in choice
      ? `all these dead letters of ${from} (${count(total)} at present)`
      : `${counted(total, 'dead letter')} of ${from}${about === undefined ? '' : ` with “${about}”`}`
  const redrive = async () => {
    const moved = await runSteps(await redriveSteps(client, choice), 'redriven').finally(onEnd)
    const missing = moved < total && (await missingText(client, [...origins]).catch(() => ''))
    const rest = moved < total ? ` ${missing || restText(total - moved, ', or are not yours to redrive')}` : ''
    return `${counted(moved, 'message')} redriven.${rest}`
  }
  const restText = (left: number, more = '') =>
    `The other ${count(left)} were gone${'letters' in choice ? ' or have another error now' : ''}${more}.`
  const remove = async () => {
    let kept = 0
    const deleted = await runSteps(await deletionSteps(client, choice, () => kept++), 'deleted').finally(onEnd)
    const left = 'letters' in choice ? total - deleted - kept : 0
    const parents = `${counted(kept, 'parent')} kept, since other jobs of the flow would be deleted too. Remove deletes a parent with its descendants.`
    return [`${counted(deleted, 'message')} deleted.`, kept > 0 && parents, left > 0 && restText(left)]
      .filter(Boolean)
      .join(' ')
  }
  const mayDelete =
    [...holders].every((each) => may('configure', each)) || [...origins].every((each) => may('configure', each))
  return (
    <>
      {[...origins].some((each) => may('write', each)) && (
        <Action
          label={`Redrive ${subject}`.trim()}
          isLive={'groups' in choice}
          question={`Moves ${letters} back to the ${origins.size === 1 ? 'queue' : 'queues'}. A parent in a flow fails again unless its failed children return too.`}
          fields={<MissingOrigins origins={[...origins]} />}
          run={redrive}
        />
      )}
      {mayDelete && ![...holders].some(isProtected) && (
        <Action
          label={`Delete ${subject}`.trim()}
          isLive={'groups' in choice}
          isDangerous
          question={`Permanently deletes ${letters}. A failed flow ends with its dead letters.`}
          run={remove}
        />
      )}
    </>
  )
}

function MissingOrigins({ origins }: { readonly origins: readonly string[] }) {
  const client = useClient()
  const { value } = usePoll(() => missingText(client, origins), 2 * SECOND)
  return value ? <p class="notice bad">{value}</p> : null
}

async function missingText(client: Client, origins: readonly string[]): Promise<string> {
  const checked = origins.slice(0, ORIGINS_CHECKED_MAX)
  const stats = await Promise.all(checked.map((queue) => unlessNotFound(client.queue(queue).stats())))
  const missing = checked.filter((_, i) => stats[i] === undefined)
  if (missing.length === 0) return ''
  return `There is no queue ${missing.join(', ')}. Unless it is a Redis list, its dead letters stay until you declare it again, or delete them.`
}

async function runSteps(steps: readonly Step[], verb: string): Promise<number> {
  let done = 0
  for (const step of steps)
    done += await (done === 0 ? step() : step().catch(failAfter(`${counted(done, 'message')} ${verb}`)))
  return done
}

async function redriveSteps(client: Client, choice: Choice): Promise<Step[]> {
  if ('letters' in choice) return await stepsToRedrive(client, choice.letters.toReversed())
  const { groups } = choice
  const [holders, origins] = [
    groupsOf(groups, (group) => group.deadLetterQueue),
    groupsOf(groups, (group) => group.queue),
  ]
  if (holders.length > 1 && origins.length > 1) {
    // A flow may be spread over the dead-letter queues, and only a list tells in which order its jobs must return.
    const sources = groups.map(({ deadLetterQueue: queue, queue: origin, reason }) => ({ queue, origin, reason }))
    const letters: DeadLetterRef[] = []
    for await (const row of readDeadLetters(client, sources)) letters.push(deadLetterRefOf(row))
    return await redriveSteps(client, { letters })
  }
  // One redrive for all origins lets the cluster return each flow as a whole.
  return holders.map(([first, ...others]) => () => {
    const origin = others.every(({ queue }) => queue === first!.queue) ? first!.queue : undefined
    return client
      .queue(first!.deadLetterQueue)
      .redrive({ origin, reason: others.length === 0 ? first!.reason : undefined })
  })
}

async function deletionSteps(client: Client, choice: Choice, onKept: () => void): Promise<Step[]> {
  if ('letters' in choice) return await stepsToDelete(client, choice.letters, onKept)
  return choice.groups.map(
    ({ deadLetterQueue, queue: origin, reason }) =>
      () =>
        client.queue(deadLetterQueue).purgeDeadLetters({ origin, reason }),
  )
}
