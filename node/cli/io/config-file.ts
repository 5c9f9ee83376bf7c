/**
 * Reads the file of `--config`: JSON with the options of startNode. It may have quoted numbers, and durations and lists
 * written as on the command line. node/config/config.ts validates the values.
 */

import { MeshError } from '../../../wire/errors.ts'
import { isObject } from '../../../wire/guards.ts'
import { durationIn } from './duration.ts'
import { readJsonFile } from './json-file.ts'
import { collectList, collectMembers, collectTokens } from './parse.ts'

export function readConfigFile(file: string): Record<string, unknown> {
  const value = readJsonFile(file, true)
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, readValue(file, name, each)]))
}

/** Parsers for the list options that the file may give as a single string, as on the command line. */
const lists: Readonly<Record<string, (text: string) => unknown>> = {
  cluster: (text) => collectMembers(text),
  tokens: (text) => collectTokens(text),
  origins: (text) => collectList(text),
}

function readValue(file: string, name: string, value: unknown): unknown {
  if (isObject(value))
    return Object.fromEntries(Object.entries(value).map(([field, each]) => [field, readNumber(field, each)]))
  if (typeof value !== 'string' || !Object.hasOwn(lists, name)) return readNumber(name, value)
  try {
    return lists[name]!(value)
  } catch (cause) {
    throw new MeshError('Validation', `${file}: ${name}: ${(cause as Error).message}`)
  }
}

/** Converts a quoted number or a duration, if the option's name says that it is a number. */
function readNumber(name: string, value: unknown): unknown {
  if (typeof value !== 'string') return value
  if (/(Ms|Bytes|Max|Min|^partitions)$/.test(name) && /^\s*\d+\s*$/.test(value)) return Number(value)
  return name.endsWith('Ms') ? (durationIn(value) ?? value) : value
}
