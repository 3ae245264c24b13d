//! An HTTP connection that stays open, so that polling leaves no closed sockets for the kernel to keep.

use crate::process::PATIENCE;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};

pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) body: String,
}

/// Connects at its first request.
#[derive(Default)]
pub(super) struct Connection(Option<BufReader<TcpStream>>);

impl Connection {
    pub(super) fn get(&mut self, address: SocketAddr, path: &str) -> Response {
        // A node closes idle connections.
        if let Some(Ok(response)) = self.0.as_mut().map(|stream| exchange(stream, path)) {
            return response;
        }
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        exchange(self.0.insert(BufReader::new(stream)), path).unwrap()
    }
}

fn exchange(stream: &mut BufReader<TcpStream>, path: &str) -> io::Result<Response> {
    // HTTP/1.0 has no chunks: a body has a length, or ends with the connection.
    let request = format!("GET {path} HTTP/1.0\r\nHost: localhost\r\nConnection: keep-alive\r\n\r\n");
    stream.get_mut().write_all(request.as_bytes())?;
    let lines = stream.lines().take_while(|line| !line.as_ref().is_ok_and(String::is_empty));
    let head: Vec<_> = lines.collect::<Result<_, _>>()?;
    let status = head.first().ok_or(ErrorKind::UnexpectedEof)?.split(' ').nth(1).unwrap().parse().unwrap();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let body = io::read_to_string(stream.take(length.unwrap_or(u64::MAX)))?;
    Ok(Response { status, body })
}
