/** The state that the libraries keep outside the interpreter's memory. Each run of a script gets a new one. */
import type { Keyspace } from '../keyspace.ts'

export type ScriptHost = Pick<Keyspace, 'meter' | 'scriptBytes' | 'call' | 'random'>

export class JsonSettings {
  convertsSparse = false
  sparseRatio = 2
  sparseSafeLength = 10
  encodeDepthMax = 1000
  decodeDepthMax = 1000
  precision = 14
  keepsBuffer = true
  encodesInvalidNumbers: boolean | 'null' = false
  decodesInvalidNumbers = true
}

export class Run {
  readonly host: ScriptHost
  readonly isReadOnly: boolean
  isResp3 = false
  randomState: bigint | undefined
  /** The settings of `cjson`, followed by those of each result of `cjson.new`. */
  readonly json: JsonSettings[] = [new JsonSettings()]

  constructor(host: ScriptHost, isReadOnly: boolean) {
    this.host = host
    this.isReadOnly = isReadOnly
  }
}
