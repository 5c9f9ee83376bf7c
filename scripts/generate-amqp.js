/**
 * Writes node/adapters/amqp/codec/specification.ts: the methods, properties and reply codes of AMQP 0-9-1 as data.
 *
 *     npm run generate -- amqp amqp0-9-1.stripped.extended.xml
 *
 * The XML is the specification of the AMQP Working Group with RabbitMQ's extensions. RabbitMQ publishes it, and the
 * file is not part of this repository.
 */
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { root } from './run.js'

const [xml] = process.argv.slice(2)
if (xml === undefined) {
  console.error('usage: npm run generate -- amqp XML')
  process.exit(1)
}
const target = path.join(root, 'node/adapters/amqp/codec/specification.ts')
const domains = new Map()
const codes = []
const properties = []
const methods = []

/** The class and the method that are being read. */
let group
let method
for (const [tag, values] of tagsOf(readFileSync(xml, 'utf8'))) {
  if (tag === 'constant' && values.class !== undefined) codes.push({ ...values, isHard: values.class === 'hard-error' })
  if (tag === 'domain') domains.set(values.name, values.type)
  if (tag === 'class') group = values
  if (tag === 'method') {
    const name = `${group.name}.${values.name}`
    method = { name, classId: group.index, methodId: values.index, hasContent: values.content === '1', fields: [] }
    methods.push(method)
  }
  if (tag === '/method') method = undefined
  if (tag === 'field') (method?.fields ?? properties).push(fieldOf(values))
}

writeFileSync(target, render())
spawnSync('npx', ['biome', 'check', '--write', target], { cwd: root, stdio: 'inherit' })

function* tagsOf(text) {
  const withoutComments = text.replaceAll(/<!--.*?-->/gs, '')
  for (const [, tag, attributes] of withoutComments.matchAll(/<(\/?\w+)([^>]*)>/g)) {
    const pairs = [...attributes.matchAll(/([\w-]+)="([^"]*)"/g)].map(([, name, value]) => [name, value])
    yield [tag, Object.fromEntries(pairs)]
  }
}

function fieldOf({ name, type, domain }) {
  // One method spells this field without its dash.
  return { name: camelCase(name === 'nowait' ? 'no-wait' : name), type: type ?? domains.get(domain) }
}

function camelCase(name) {
  return name.replaceAll(/-(.)/g, (_, letter) => letter.toUpperCase())
}

function render() {
  const record = (fields) => `{ ${fields.map(({ name, type }) => `${name}: '${type}'`).join(', ')} }`
  const lines = methods.map(({ name, classId, methodId, hasContent, fields }) => {
    return `'${name}': { classId: ${classId}, methodId: ${methodId}, hasContent: ${hasContent}, fields: ${record(fields)} },`
  })
  return `/**
 * The methods, properties and reply codes of AMQP 0-9-1 (AMQP Working Group, 2009) with RabbitMQ's extensions. Written by
 * scripts/generate-amqp.js from the specification's XML.
 */

/** Fields are in the order of their bytes. Those whose names begin with \`reserved\` have no meaning. */
export const methodTable = {
${lines.join('\n')}
} as const

/** The properties of a message, in the order of their flags. */
export const propertyTable = ${record(properties)} as const

/** A hard error closes the connection, any other one only the channel. */
export const replyCodes = {
${codes.map(({ name, value, isHard }) => `${value}: { name: '${name.toUpperCase().replaceAll('-', '_')}', isHard: ${isHard} },`).join('\n')}
} as const
`
}
