/**
 * A child process that runs commands of the bundled command line, one after the other (reused-process.ts). Each command
 * has its own arguments, environment and standard streams. It has ended when a process would end: when nothing keeps
 * the event loop alive. So a command that leaves a socket or a timer behind hangs here too.
 */
import { Readable, Writable } from 'node:stream'
import { pathToFileURL } from 'node:url'

const program = process.argv[2]
let commands = 0

function setStream(name, stream) {
  Object.defineProperty(process, name, { value: stream, configurable: true })
}

/** Replaces a standard stream. Returns a function that gives the text that was written to it. */
function capture(name) {
  const chunks = []
  const write = (chunk, _encoding, done) => {
    chunks.push(Buffer.from(chunk))
    done()
  }
  setStream(name, new Writable({ write }))
  return () => Buffer.concat(chunks).toString()
}

process.on('message', async ({ args, environment, input, terminal }) => {
  process.argv = [process.execPath, program, ...args]
  for (const name of Object.keys(process.env)) delete process.env[name]
  Object.assign(process.env, environment)
  setStream('stdin', Readable.from(input.length === 0 ? [] : [Buffer.from(input)], { objectMode: false }))
  const [stdout, stderr] = [capture('stdout'), capture('stderr')]
  if (terminal !== undefined) Object.assign(process[terminal], { isTTY: true, columns: 80 })
  process.once('beforeExit', () => {
    // Node gives the code 13 to a program whose top-level `await` never settles. A program that ends has set its code.
    const code = process.exitCode ?? 13
    process.exitCode = undefined
    process.removeAllListeners('uncaughtExceptionMonitor')
    process.channel.ref()
    process.send({ code, stdout: stdout(), stderr: stderr() })
  })
  process.channel.unref()
  // The query makes Node evaluate the entry point again. The modules that it imports stay loaded.
  await import(`${pathToFileURL(program)}?command=${++commands}`)
})
