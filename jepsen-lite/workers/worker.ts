/**
 * A worker: a separate process with the clients of several slots. So a fault can kill clients together with everything
 * in their memory, like a crash of an application. The worker only executes the runner's commands.
 */
import { serveClients } from './serve.ts'

serveClients()
