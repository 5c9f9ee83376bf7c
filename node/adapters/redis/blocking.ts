/** Lets a connection notice that one of its commands has blocked. */
import type { PlannedCommand, Request } from './command.ts'
import { Blocked } from './execution/waiters.ts'

/** The same request, which calls back whenever its command finds that it must wait. */
export function observeBlocking(request: Request, onBlocked: () => void): Request {
  const command = request.command as PlannedCommand
  if (!command.flags?.includes('blocking')) return request
  const plan: PlannedCommand['plan'] = async (...args) => {
    const answer = await command.plan(...args)
    return async () => {
      const reply = await answer()
      if (reply instanceof Blocked) onBlocked()
      return reply
    }
  }
  return { ...request, command: { ...command, plan } }
}
