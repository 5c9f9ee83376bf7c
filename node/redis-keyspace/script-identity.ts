/** Names a transaction by its script and its first key, so that its retries can be told from other transactions. */
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import type { RawCommand } from '../../wire/redis/operations.ts'
import { bytesOfLatin1 } from './base/bytes.ts'
import { validNameOf } from './base/names.ts'
import { sha1Of } from './lua/libraries/redis.ts'
import { findCommand, keysOf } from './table.ts'

const SHOWN_BYTES_MAX = 64

export interface ScriptIdentity {
  /** The SHA-1 of the transaction's first script. Without a script, it is `MULTI` or the name of the only command. */
  readonly script: string
  /** The cluster's name for the beginning of the first key. Empty if there is no key. */
  readonly key: string
}

export function identityOf(commands: readonly RawCommand[]): ScriptIdentity {
  const { args, database } = commands.find((each) => /^eval/i.test(each.args[0]!)) ?? commands[0]!
  const [name, source = ''] = args as [string, ...string[]]
  const command = findCommand(name, MACHINE_VERSION)
  const key = bytesOfLatin1((command && keysOf(command, args)[0])?.slice(0, SHOWN_BYTES_MAX) ?? '')
  const sha = /^evalsha/i.test(name) ? source.slice(0, SHOWN_BYTES_MAX).toLowerCase() : sha1Of(source)
  return {
    script: /^eval/i.test(name) ? sha : commands.length > 1 || command === undefined ? 'MULTI' : name.toUpperCase(),
    key: key.length === 0 ? '' : (validNameOf(key, database) ?? ''),
  }
}
