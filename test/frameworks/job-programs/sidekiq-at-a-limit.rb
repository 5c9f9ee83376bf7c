# A queue is at its length limit of 5. Producers get an error, and Sidekiq's scheduler still loses no due job.
require_relative 'support/sidekiq-app'

5.times { |n| Mail.perform_async("queued #{n}") }
begin
  Mail.perform_async('refused')
  abort 'a producer has exceeded the limit'
rescue Redis::CommandError => error
  abort "the error is #{error.message}" unless error.message.include?('OOM')
end
20.times { |n| Mail.perform_in(0.5, "due #{n}") }
# This worker only schedules, so the queue stays full while the due jobs arrive.
with_worker('other') { wait_until { Sidekiq::Queue.new.size == 25 } }
with_worker('default') { wait_until { runs.size == 25 } }
abort "the jobs ran #{runs}" unless runs.values.uniq == [1] && !runs.key?('refused')
puts 'passed'
