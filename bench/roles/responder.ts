/** Answers every request with the request's own body until it is stopped. */
import { openClient } from '../clients/open.ts'
import { cpuSince, type RoleControl } from './role.ts'

export interface ResponderParams {
  readonly server: string
  readonly topic: string
  /** The number of concurrent requests. */
  readonly inFlight: number
}

export interface ResponderResult {
  readonly cpuSeconds: number
}

export async function responder(params: ResponderParams, control: RoleControl): Promise<ResponderResult> {
  const client = await openClient(params.server, params.inFlight)
  await client.respond(params.topic)
  control.ready()
  const cpu = process.cpuUsage()
  await control.go
  await control.stop
  const cpuSeconds = cpuSince(cpu)
  await client.close()
  return { cpuSeconds }
}
