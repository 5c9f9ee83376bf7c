/** Argument parsers for commander. Their errors are whole sentences, which commander appends to its own message. */
import { InvalidArgumentError, Option } from 'commander'
import { shownServer } from '../../../client/connection/server-url.ts'
import { MeshError } from '../../../wire/errors.ts'
import { logLevels } from '../../logging/logger.ts'
import { printNote } from './output.ts'

export function parseInteger(least: number, most: number = Number.MAX_SAFE_INTEGER) {
  return (text: string): number => {
    const value = Number(text)
    if (/^\d+$/.test(text) && value >= least && value <= most) return value
    const upTo = most === Number.MAX_SAFE_INTEGER ? ` of at least ${least}` : ` from ${least} to ${most}`
    throw new InvalidArgumentError(`It must be a whole number${upTo}.`)
  }
}

/** Reads a date with or without a time, such as 2027-01-31 or 2027-01-31T09:00Z. Without a zone it is a local time. */
export function parseTime(text: string): Date {
  const parts = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:?\d\d)?)?$/.exec(text)
  const [, day = '', time = '00:00', zone = ''] = parts ?? []
  const date = new Date(`${day}T${time}${zone}`)
  // Date would roll a day such as February 30 over into the next month.
  const isDay = new Date(`${day}T00:00Z`).getUTCDate() === Number(day.slice(8))
  if (parts !== null && isDay && !Number.isNaN(date.getTime())) return date
  throw new InvalidArgumentError('It must be a date, or a date and a time, such as 2027-01-31T09:00.')
}

export function logLevelOption(text: string): Option {
  return new Option('--log-level <level>', text).choices(logLevels)
}

/** Reads a repeatable option whose value is a comma-separated list. */
export function collectList(text: string, previous: readonly string[] = []): string[] {
  const values = text.split(',').map((value) => value.trim())
  if (values.includes('')) throw new InvalidArgumentError('An entry is empty.')
  return [...previous, ...values]
}

/**
 * Reads comma-separated tokens. A single token may contain a comma, so the whole string is accepted as a token too.
 * That is safe: a client that sends the whole string knows all of its parts.
 */
export function collectTokens(text: string, previous: readonly string[] = []): string[] {
  const whole = text.trim()
  const parts = collectList(text, previous)
  return whole.includes(',') && !/\s/.test(whole) ? [...parts, whole] : parts
}

/** Each address is a URL, or `host:port` (see `withScheme`). */
export function collectServers(text: string, previous: readonly string[] = []): string[] {
  const servers = collectList(text, previous)
  const wrong = servers.find((server) => !isServerUrl(withScheme(server, false)))
  if (wrong === undefined) return servers
  throw new InvalidArgumentError(`'${shownServer(wrong)}' is not host:port, or a ws:// or wss:// address.`)
}

/** Turns `host:port` into a URL, and returns any other text as it is. */
export function withScheme(server: string, isSecure: boolean): string {
  return /^(\[[\da-f:.]+\]|[\w.-]+):\d+$/i.test(server) ? `${isSecure ? 'wss' : 'ws'}://${server}` : server
}

/**
 * Reads URLs of nodes from an environment variable. Commas, spaces and line feeds separate them, also several in a row,
 * since such a variable is often put together by a script. Undefined when the variable names none. Throws MeshError
 * Validation.
 */
export function splitServers(variable: string, text = ''): string[] | undefined {
  const servers = text.split(/[\s,]+/).filter((server) => server !== '')
  // The environment variable must hold URLs, although `--server` also accepts `host:port`. The SDK reads the same
  // variable, and accepts only URLs.
  const wrong = servers.find((server) => !isServerUrl(server))
  if (wrong !== undefined) {
    throw new MeshError('Validation', `${variable} is wrong: '${shownServer(wrong)}' is not a ws:// or wss:// address.`)
  }
  return servers.length === 0 ? undefined : servers
}

function isServerUrl(server: string): boolean {
  return /^wss?:\/\//i.test(server) && URL.canParse(server)
}

/**
 * Returns the token without surrounding white space, which files and variables often add, and which nodes remove too.
 * Returns undefined if nothing is left. Throws MeshError Validation.
 */
export function readToken(source: string, text = ''): string | undefined {
  const token = text.trim()
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern detects control characters
  if (/[\x00-\x1f\x7f]/.test(token)) {
    throw new MeshError('Validation', `${source} holds a line feed or another control character: it must be one token`)
  }
  return token === '' ? undefined : token
}

/**
 * Reads a repeatable header option, `key=value` or `Key: value`. Text with an equals sign is always read as
 * `key=value`, as in earlier releases, because keys may contain colons.
 */
export function collectHeader(text: string, previous: Readonly<Record<string, string>> = {}): Record<string, string> {
  const hasEquals = text.includes('=')
  const at = text.indexOf(hasEquals ? '=' : ':')
  if (at < 1) throw new InvalidArgumentError("It must be key=value, or 'Key: value'.")
  const [key, value] = [text.slice(0, at), text.slice(at + 1)]
  if (!hasEquals) return { ...previous, [key]: value.trim() }
  if (key.includes(': ')) {
    printNote(`the header's name is '${key}'; if its value has the =, write '${text.replace(/: +/, '=')}'`)
  }
  return { ...previous, [key]: value }
}

/** Reads a repeatable option with members and their URLs, `n1=ws://host:port,n2=…`, into URLs by member id. */
export function collectMembers(text: string, previous: Readonly<Record<string, string>> = {}): Record<string, string> {
  const members = { ...previous }
  for (const member of collectList(text)) {
    const at = member.indexOf('=')
    if (at < 1) throw new InvalidArgumentError('It must be a list such as n1=ws://127.0.0.1:7101,n2=ws://…')
    const id = member.slice(0, at)
    if (Object.hasOwn(members, id)) throw new InvalidArgumentError(`It names '${id}' twice.`)
    members[id] = member.slice(at + 1)
  }
  return members
}

export function collect(text: string, previous: readonly string[] = []): string[] {
  return [...previous, text]
}
