/**
 * Reads the body of a message for the command line: from an argument, from standard input or from a file.
 *
 *     an argument                 is a string
 *     input that is valid UTF-8   is a string; --bytes makes it bytes
 *     any other input             is bytes, unchanged: an image, an archive, text in another code page or in UTF-16
 *     anything with --json-body   is the parsed JSON value, or its text with a content type if parsing would lose digits
 */

import { isUtf8 } from 'node:buffer'
import { createReadStream } from 'node:fs'
import type { Readable } from 'node:stream'
import type { Command } from 'commander'
import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import { JSON_TYPE, mayLoseDigits, roundedInteger } from '../../../wire/values/json-digits.ts'
import { decodeText, expandHome, withFileName } from '../../base/text-file.ts'
import { printHint } from './output.ts'

export interface BodyOptions {
  readonly file?: string
  readonly bytes?: boolean
  readonly jsonBody?: boolean
}

export interface Content {
  readonly body: unknown
  readonly contentType?: string
  /** Approximate encoded size of the body, bytes. */
  readonly size: number
}

/** A file or standard input from which a message body is read, with its name for error messages. */
export interface Input {
  readonly name: string
  readonly stream: Readable
}

export function addBodyOptions(command: Command): Command {
  return command
    .option('-j, --json-body', 'the body is a JSON value, not text')
    .option('-f, --file <path>', 'read the body from this file')
    .option('--bytes', 'send standard input or the file as bytes, even if it is valid text')
}

export const aboutBodies = `
What consumers get as the body:
  an argument                     text (a string)
  - or --file, valid UTF-8        text, unchanged; with --bytes: bytes
  - or --file, anything else      bytes, unchanged (a Buffer or Uint8Array)
  any of them with --json-body    the JSON value: an object, a list, a number`

/** Returns undefined if there is no argument and no file. Rejects with MeshError Validation or PayloadTooLarge. */
export async function readContent(argument: string | undefined, options: BodyOptions): Promise<Content | undefined> {
  if (options.bytes && options.jsonBody) {
    throw new MeshError('Validation', 'the body is either --bytes or --json-body, not both')
  }
  if (argument !== undefined && options.file !== undefined) {
    throw new MeshError('Validation', `the body is either '${argument}' or --file, not both`)
  }
  if (argument === '-' || options.file !== undefined) {
    const input = openInput(options.file)
    return decodeContent(await readAll(input), input.name, options)
  }
  if (argument === undefined) return undefined
  if (options.bytes) throw new MeshError('Validation', '--bytes is for standard input (-) and --file')
  if (options.jsonBody) return { ...jsonContent(argument, 'the body'), size: argument.length }
  if (looksLikeJson(argument)) printHint('the body is sent as text; with -j (--json-body) consumers get it as JSON')
  return { body: argument, size: argument.length }
}

export function openInput(file: string | undefined): Input {
  if (file !== undefined)
    return { name: file, stream: createReadStream(expandHome(file)).on('error', (error) => withFileName(error, file)) }
  if (process.stdin.isTTY) printHint('type the body here; Ctrl-D on an empty line ends it')
  return { name: 'standard input', stream: process.stdin }
}

export function decodeContent(bytes: Buffer, source: string, { jsonBody, bytes: asBytes }: BodyOptions): Content {
  const size = bytes.length
  if (jsonBody) return { ...jsonContent(decodeText(bytes, source), source), size }
  return { body: asBytes || !isUtf8(bytes) ? bytes : bytes.toString('utf8'), size }
}

async function readAll({ name, stream }: Input): Promise<Buffer> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of stream) {
    bytes += chunk.length
    if (bytes > limits.messageBytesMax) throw tooLarge(name)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}

export function tooLarge(source: string): MeshError {
  return new MeshError('PayloadTooLarge', `${source} holds more than ${limits.messageBytesMax} bytes`)
}

function jsonContent(text: string, source: string): Omit<Content, 'size'> {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (cause) {
    throw new MeshError('Validation', `${source} is not valid JSON: ${(cause as Error).message}`, { cause })
  }
  return mayLoseDigits(text) ? { body: Buffer.from(text), contentType: JSON_TYPE } : { body: value }
}

/** For calls that take no content type. Throws MeshError Validation if an integer would change. */
export function exactValueOf({ body, contentType }: Content): unknown {
  if (contentType === undefined) return body
  const rounded = roundedInteger(String(body))
  if (rounded === undefined) return JSON.parse(String(body))
  throw new MeshError('Validation', `the number ${rounded.slice(0, 40)} would be rounded; write it in quotes`)
}

/** Accepts only objects and arrays. Other JSON, such as `42` or `true`, is too often meant as text. */
function looksLikeJson(text: string): boolean {
  return /^\s*[[{]/.test(text) && isJson(text)
}

export function isJson(text: string): boolean {
  // Check the first characters before parsing. That rules out most non-JSON text, and is much cheaper than a parse
  // error.
  if (!/^\s*(?:["[{\d-]|true|false|null)/.test(text)) return false
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}
