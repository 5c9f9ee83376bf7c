/** The error reply to a connection that the node does not accept. */
import type { ConnectionRejection } from '../shared/adapter.ts'

export function encodeRejection({ reason, message }: ConnectionRejection): string {
  return `-${reason === 'connection-limit' ? 'LOADING max number of clients reached:' : 'REFUSED'} ${message}\r\n`
}
