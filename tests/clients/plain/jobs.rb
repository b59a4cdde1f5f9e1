# Sidekiq queues and runs numbered jobs until the process is stopped; see ../plain_programs.

PORT = ENV.fetch("PORT")
URL = "redis://127.0.0.1:#{PORT}"
SERVER = Redis.new(url: URL, timeout: 60)

class Note
  include Sidekiq::Worker

  def perform(name)
    SERVER.rpush("{jobs}done:sidekiq", name)
  end
end

Sidekiq.configure_server do |config|
  config.redis = { url: URL, network_timeout: 60, namespace: ENV.fetch("PREFIX") }.reject { |_, value| value == "" }
  config.on(:startup) do
    Thread.new do
      0.step do |number|
        sleep 0.1
        Note.perform_async("#{PORT}:#{number}")
      rescue StandardError => error
        warn error.message
      end
    end
  end
end
