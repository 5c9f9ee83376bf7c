/** The node option `bucket`: how this node reaches the object store. The bucket's name is replicated state. */
import * as z from 'zod'

export function isEndpoint(text: string): boolean {
  return /^https?:\/\/[^\s@?#]+$/.test(text) && URL.canParse(text)
}

export function isRegion(value: unknown): value is string {
  return typeof value === 'string' && /^[\w-]{1,63}$/.test(value)
}

const BYTES_FORM = 'must be a whole number of bytes, at least 0, without a unit'

export const bucketSchema = z
  .strictObject({
    endpoint: z
      .string()
      .refine(isEndpoint, 'must be a URL such as https://s3.example.com, without credentials')
      .optional(),
    region: z.string().refine(isRegion, 'must be the name of a region, such as eu-west-1').optional(),
    credentialsFile: z.string().min(1).optional(),
    credentials: z.literal('aws', { error: "must be 'aws'; keys belong in credentialsFile" }).optional(),
    localBytes: z.int({ error: BYTES_FORM }).min(0, { error: BYTES_FORM }).optional(),
  })
  .refine((each) => !(each.credentials && each.credentialsFile), 'takes credentials or credentialsFile, not both')
