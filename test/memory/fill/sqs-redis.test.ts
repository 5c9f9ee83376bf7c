import { redis, sqs } from './fills.ts'
import { testFills } from './test-fills.ts'

testFills('SQS', sqs)
testFills('Redis', redis)
