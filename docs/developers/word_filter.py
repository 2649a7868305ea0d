"""A plug-in that masks words in messages: python word_filter.py ADDRESS WORD..."""

import re
import sys
from concurrent.futures import ThreadPoolExecutor

import grpc
import plugin_pb2
import plugin_pb2_grpc


class WordFilter(plugin_pb2_grpc.PluginServicer):
    def __init__(self, words: list[str]) -> None:
        self.pattern = re.compile(rf"\b({'|'.join(map(re.escape, words))})\b", re.IGNORECASE)

    def masked(self, text: str, normalized: str) -> str:
        # The normalized text loses emoji variants, so it is used only if it reveals more words.
        is_disguised = len(self.pattern.findall(normalized)) > len(self.pattern.findall(text))
        return self.pattern.sub("***", normalized if is_disguised else text)

    def Filter(self, request: plugin_pb2.Stanza, context: grpc.ServicerContext) -> plugin_pb2.Decision:
        pairs = zip(request.texts, request.normalized_texts, strict=True)
        texts = [self.masked(text, normalized) for text, normalized in pairs]
        if texts == list(request.texts):
            return plugin_pb2.Decision()
        return plugin_pb2.Decision(texts=plugin_pb2.Texts(texts=texts))


if __name__ == "__main__":
    server = grpc.server(ThreadPoolExecutor(8))
    plugin_pb2_grpc.add_PluginServicer_to_server(WordFilter(sys.argv[2:]), server)
    server.add_insecure_port(sys.argv[1])
    server.start()
    print("listening", flush=True)
    server.wait_for_termination()
