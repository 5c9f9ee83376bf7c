/** Answers `closeConnection`, with which an operator disconnects a client of any node. */
import { MeshError } from '../../wire/errors.ts'
import type { ClientSession } from './client-session.ts'
import type { QueryAudit } from './queries/audit.ts'
import type { Members } from './queries/listings.ts'

/** `name` is the number of the session to disconnect. */
export async function closeConnection(
  caller: ClientSession,
  name: string,
  members: Members,
  audit: QueryAudit,
): Promise<true> {
  if (!/^\d{1,16}$/.test(name)) throw new MeshError('Validation', 'a session must be a whole number')
  // The answer could never reach the caller.
  if (Number(name) === caller.attachment.session)
    throw new MeshError('Precondition', `the session ${name} is that of this client: call close() instead`)
  try {
    await members.close(Number(name))
  } catch (error) {
    audit.closedConnection(caller, name, (error as MeshError).code)
    throw error
  }
  audit.closedConnection(caller, name, 'done')
  return true
}
