/** Completes the state machine's definition of "in use" (node/machine/commands/deletion/in-use.ts) with the readers at all nodes. */
import type { Machine } from '../../machine/index.ts'
import { FOLLOWED_MS } from '../reads/followers.ts'
import type { Members } from './listings.ts'

export const FOLLOWED = `a reader or watcher has followed it in the last ${FOLLOWED_MS / 1000} seconds`

/** Says how the queue or stream is in use, or returns undefined. The replica must have caught up. */
export async function useOf(machine: Machine, members: Members, name: string): Promise<string | undefined> {
  const [use, stream] = [machine.health.useOf(name), machine.streams.idOf(name)]
  if (use !== undefined || stream === undefined) return use
  return (await members.followed([stream]))?.use
}
