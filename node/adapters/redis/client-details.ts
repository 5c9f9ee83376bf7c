/** The facts about a connection that only CLIENT INFO, CLIENT LIST and INFO report. */
import type { Socket } from 'node:net'
import { systemClock } from '../../base/clock.ts'

export class ClientDetails {
  readonly socket: Readonly<Socket>
  readonly openedMs = systemClock.now()
  readonly library = { 'LIB-NAME': '', 'LIB-VER': '' }
  /** When the connection last began to run requests. */
  activeMs = this.openedMs
  /** The name of the client's last command. Undefined if the adapter does not know that command. */
  command: string | undefined

  constructor(socket: Socket) {
    this.socket = socket
  }
}
