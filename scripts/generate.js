/** Runs the generator that the first argument names. The generator reads the other arguments. */
import process from 'node:process'

const generators = new Map([
  ['amqp', () => import('./generate-amqp.js')],
  ['kafka', () => import('./generate-kafka.js')],
  ['manifest', () => import('./generate-manifest.js')],
])

const [name] = process.argv.splice(2, 1)
if (!generators.has(name)) {
  console.error(`usage: npm run generate -- ${[...generators.keys()].join('|')}`)
  process.exit(1)
}
await generators.get(name)()
