/** What a route of the management API knows about its request, and the helpers that all routes use. */

import type * as z from 'zod'
import type { Client } from '../../../../client/index.ts'
import type { RawClient } from '../../../../client/raw/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import { decodeName } from '../../../../wire/model/name-escape.ts'
import { Namespace, ROOT_HOST } from '../../../../wire/model/virtual-host.ts'
import type { AdapterHost } from '../../shared/adapter.ts'
import { parseFields } from '../definitions/file.ts'
import type { Omission } from '../definitions/host.ts'

export type Services = Pick<AdapterHost, 'publicFacts' | 'viewOf' | 'auditOf' | 'may' | 'access' | 'cluster' | 'config'>

export interface Call {
  readonly services: Services
  /** A client that is logged in as the caller. So the cluster checks the caller's permissions, and audits its changes. */
  readonly client: Client
  readonly raw: RawClient
  /** The caller's user name. Empty if the caller uses a node's token, or if the cluster needs no login. */
  readonly user: string
  readonly query: URLSearchParams
  /** The JSON object of the request. Empty if it has no body. */
  readonly body: Readonly<Record<string, unknown>>
}

/** A response of the management API. It has `rows` if its body is a list. */
export interface Reply {
  readonly status: number
  readonly body?: object
  readonly rows?: Iterable<object>
  readonly headers?: Readonly<Record<string, string>>
}

export interface PutResult {
  readonly hasExisted: boolean
  readonly omissions: Omission[]
}

export const NO_CONTENT: Reply = { status: 204 }

export function stored(hasExisted: boolean, omissions: readonly Omission[] = []): Reply {
  if (omissions.length > 0) return { status: hasExisted ? 200 : 201, body: { omissions } }
  return hasExisted ? NO_CONTENT : { status: 201 }
}

export function list(rows: Iterable<object>): Reply {
  return { status: 200, rows }
}

export function one(body: object | undefined): Reply {
  if (body === undefined) throw missing()
  return { status: 200, body }
}

export function missing(): MeshError {
  return new MeshError('NotFound', 'Not Found')
}

/**
 * Validates the body of the request, together with the fields that the path gives. Unlike in a file of definitions,
 * `durable` is false by default, as in RabbitMQ. Throws MeshError Validation, which names the field.
 */
export function bodyOf<T>({ body }: Call, schema: z.ZodType<T>, fromPath: object = {}): T {
  return parseFields(schema, { durable: false, ...body, ...fromPath })
}

export function hostNamed({ services }: Call, name: string): Namespace {
  const host = new Namespace(name, services.publicFacts.prefixes)
  if (!host.exists) throw missing()
  return host
}

export function hostOf({ services }: Call, fullName: string): Namespace {
  return Namespace.of(fullName, services.publicFacts.prefixes)
}

export function allHosts(call: Call): Namespace[] {
  const names = [...call.services.publicFacts.prefixes].map(decodeName).sort()
  return [ROOT_HOST, ...names].map((name) => hostNamed(call, name))
}
