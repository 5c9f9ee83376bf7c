/** The names of recent commands as strings. A new string for each request would be hashed again in each lookup. */
import { word } from '../../redis-keyspace/base/arguments.ts'
import { latin1Of } from '../../redis-keyspace/base/bytes.ts'

const SLOTS = 512
const NAME_BYTES_MAX = 32

interface CommandName {
  /** As the client has written it. */
  readonly spelling: string
  readonly upperCase: string
}

const NO_NAME: CommandName = { spelling: '', upperCase: '' }
const recent = new Array<CommandName>(SLOTS).fill(NO_NAME)

/** The name is empty if it is missing, or too long for a command. */
export function commandNameOf(bytes: Buffer | undefined): CommandName {
  if (bytes === undefined || bytes.length > NAME_BYTES_MAX) return NO_NAME
  let slot = 0
  for (let i = 0; i < bytes.length; i++) slot = (31 * slot + bytes[i]!) % SLOTS
  if (!spells(bytes, recent[slot]!.spelling)) recent[slot] = { spelling: latin1Of(bytes), upperCase: word(bytes) }
  return recent[slot]!
}

function spells(bytes: Buffer, text: string): boolean {
  if (bytes.length !== text.length) return false
  for (let i = 0; i < bytes.length; i++) if (bytes[i] !== text.charCodeAt(i)) return false
  return true
}
